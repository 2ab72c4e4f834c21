/* Users */

/** Whether the page may change znodes and show their data, and whether the server has told that. */
let edits = false, isDataShown = true, isIdentified = false;

/** Whether the server has refused a login that it took before. */
let isExpired = false;

/** Number of times that somebody has signed in or out. An answer from before says nothing about the present user. */
let logins = 0;
/** The password that the open dialog has sent, until the server answers. @type {Record<"known", string> | null} */
let attempt = null;

/** Names the user, if there is one. @param {string[]} [identities] */
function showUser(identities = []) {
  const name = identities.find(id => !id.startsWith("ip:") && id !== "super:");
  byId("user").textContent = credentials().Authorization ? `${plain(name ?? "signed in")} · sign out` : isExpired ? "Sign in again" : "Sign in";
  byId("user").title = identities.join(", ");
}

async function identify() {
  const mine = logins;
  // After a failure, the next request is refused for the same reason, and tells it.
  const visitor = await facts("visitor", {}).catch(() => null);
  if (mine !== logins) return;
  isIdentified = visitor !== null;
  showUser(visitor?.identities);
  if (!visitor) return;
  edits = visitor.edits;
  isDataShown = visitor.data;
}

/** Uses other credentials, or none. @param {string | null} known */
function become(known) {
  logins++;
  isExpired = isIdentified = false;
  if (known) sessionStorage.setItem("credentials", known);
  else sessionStorage.removeItem("credentials");
  showUser();
  if (!known || !editing) return route();
  // The user may have signed in just to save this draft.
  say("trouble", "");
  void load();
  follow();
}

function openLogin() {
  attempt = null;
  say("denied", "");
  login.showModal();
}

/** Signs in, unless the server knows that it is the wrong password. */
async function signIn() {
  if (attempt) return;
  const mine = attempt = { known: encode(`${input("name").value}:${input("password").value}`) };
  input("password").value = "";
  const denial = await ask("api/visitor", { headers: { Authorization: `Basic ${mine.known}` } }).then(() => null, reason);
  if (mine !== attempt || !login.open) return;
  attempt = null;
  if (denial !== null) {
    say("denied", denial);
    return input("password").focus();
  }
  login.close();
  become(mine.known);
}
