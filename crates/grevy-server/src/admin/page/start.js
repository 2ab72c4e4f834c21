/* The page */

function route() {
  const place = location.hash.slice(1);
  const isData = place.startsWith("/");
  byId("data").hidden = !isData;
  byId("status").hidden = isData;
  for (const [id, isHere] of /** @type {[string, boolean][]} */ ([["to-data", isData], ["to-status", !isData]])) {
    if (isHere) byId(id).setAttribute("aria-current", "page");
    else byId(id).removeAttribute("aria-current");
  }
  say("trouble", "");
  round = 0;
  if (!isData) {
    leave();
    return void identify();
  }
  try {
    visit(decodeURIComponent(place).replace(/(?<=.)\/+$/, ""));
  } catch (error) {
    say("trouble", reason(error));
  }
}

/** @param {string} id @param {string} event @param {(event: Event) => unknown} act */
const on = (id, event, act) => byId(id).addEventListener(event, event === "submit" ? e => (e.preventDefault(), act(e)) : act);
const login = /** @type {HTMLDialogElement} */ (byId("login"));
on("user", "click", () => credentials().Authorization ? become(null) : openLogin());
on("leave", "click", () => login.close());
on("login", "submit", signIn);
on("go", "submit", () => {
  location.hash = link("/" + input("path").value.trim().replace(/^\/+/, ""));
  input("path").value = "";
});
on("kinds", "click", event => {
  kind = /** @type {HTMLButtonElement} */ (event.target).value || kind;
  showLoad();
});
on("orders", "click", event => {
  const chosen = /** @type {HTMLButtonElement} */ (event.target).value;
  order = chosen && chosen !== order ? chosen : "";
  showLoad();
});
on("filter", "input", () => (shown = PAGE, load()));
on("queue", "change", () => load());
on("format", "change", () => showData());
on("more", "click", () => (shown += PAGE, load()));
on("save", "click", () => {
  const name = path.split("/").pop() || "root";
  return download(api("data", { path }, { signal: null }), () => name);
});
on("export", "click", () => {
  const name = path.split("/").pop() || "all";
  return download(api("export", { path }, { signal: null }), () => name + ".jsonl");
});
on("snapshot", "click", () => download(ask(`${BASE}/snapshot`, { method: "POST", headers: { Authorization: "ip", ...credentials() }, signal: null }),
  answer => "snapshot." + (answer.headers.get("last_zxid") ?? "").replace("0x", "")));
on("edit", "click", () => openEditor("set"));
on("add", "click", () => openEditor("create"));
on("delete", "click", remove);
on("cancel", "click", () => {
  say("trouble", "");
  closeEditor();
  // Only the draft has kept a znode in view that cannot be read any more.
  if (hasFailed) void load();
});
on("theirs", "click", closeEditor);
on("editor", "submit", submit);
// A hidden tab does not notice that the server restarts with other settings.
document.addEventListener("visibilitychange", () => (isIdentified = false, follow()));
document.addEventListener("keydown", event => {
  const at = /** @type {HTMLElement} */ (event.target);
  if (byId("data").hidden || login.open || event.ctrlKey || event.metaKey || event.altKey || at.closest("input, textarea, select, pre")) return;
  const links = /** @type {HTMLElement[]} */ ([...byId("children").querySelectorAll("a")]);
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step) links[Math.min(Math.max(links.indexOf(at) + step, 0), links.length - 1)]?.focus();
  else if (event.key === "/") byId("filter").focus();
  else if (event.key === "ArrowLeft" && path !== "/") location.hash = link(above(path));
  else return;
  event.preventDefault();
});
addEventListener("hashchange", route);
/** @type {HTMLAnchorElement} */ (byId("commands")).href = BASE;
showUser();
route();
void refresh();
