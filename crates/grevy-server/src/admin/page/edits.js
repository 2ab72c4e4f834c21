/* Changes by the user */

/** @typedef {object} Draft
 * @property {"set" | "create"} operation
 * @property {Facts} base The znode that the editor's text is based on. */
/** @type {Draft | null} */
let editing = null;

/** Keeps the text as it is while it is under way, because the editor closes after that. @param {boolean} isSent */
function freeze(isSent) {
  input("text").readOnly = input("child").readOnly = isSent;
}
function closeEditor() {
  editing = null;
  freeze(false);
  byId("editor").hidden = byId("conflict").hidden = byId("theirs").hidden = true;
  byId("content").hidden = !data.length;
}
/** @param {"set" | "create"} operation */
function openEditor(operation) {
  if (!znode) return;
  closeEditor();
  editing = { operation, base: znode };
  byId("editor").hidden = false;
  byId("content").hidden = operation === "set";
  byId("child-part").hidden = operation === "set";
  input("child").value = "";
  input("text").value = operation === "set" ? decode(data) ?? "" : "";
  byId("submit").textContent = operation === "set" ? "Save" : "Create";
  byId(operation === "set" ? "text" : "child").focus();
}

/** @param {Facts} edit */
async function send(edit) {
  say("trouble", "");
  await api("edit", {}, { method: "POST", headers: { ...credentials(), "Content-Type": "application/json" }, body: JSON.stringify(edit) });
}
/** @param {string} text */
function encode(text) {
  let out = "";
  for (const byte of new TextEncoder().encode(text)) out += String.fromCharCode(byte);
  return btoa(out);
}

/** The lines that differ: those of the server with a minus, the user's own with a plus. @param {string} theirs @param {string} mine */
function difference(theirs, mine) {
  const [a, b] = [theirs.split("\n"), mine.split("\n")];
  let start = 0, end = 0;
  while (start < Math.min(a.length, b.length) && a[start] === b[start]) start++;
  while (end < Math.min(a.length, b.length) - start && a[a.length - 1 - end] === b[b.length - 1 - end]) end++;
  /** @param {string[]} lines @param {string} sign @param {string} mark */
  const part = (lines, sign, mark) => lines.slice(start, lines.length - end).map(line => make("span", { class: mark }, `${sign} ${line}\n`));
  return [...part(a, "-", "bad"), ...part(b, "+", "good")];
}

/** Shows the znode as it is now beside the draft, and lets the user choose. @param {Draft} draft */
async function showConflict(draft) {
  const { base } = draft, now = await facts("znode", { path: base.path });
  if (draft !== editing) throw new Error("Somebody else has changed this znode since you opened it.");
  draft.base = now;
  const theirs = dataOf(now);
  byId("conflict").hidden = byId("theirs").hidden = false;
  byId("conflict-text").textContent = now.czxid === base.czxid ?
    `Not saved: somebody else has changed this znode since you opened it (version ${base.version}, now ${now.version}).` :
    "Not saved: somebody else has deleted this znode and created it again since you opened it.";
  byId("difference").replaceChildren(...difference(decode(theirs) ?? hex(theirs), input("text").value));
  byId("submit").textContent = `Replace version ${now.version}`;
  void load();
}

/** Tells why a change has failed. Names its znode if the user has gone on. @param {unknown} error @param {string} target @param {boolean} isHere */
function complain(error, target, isHere) {
  // The next reading shows that the server answers again.
  hasFailed ||= isHere && !(error instanceof Refused);
  say("trouble", (isHere ? "" : `Your change of ${plain(target)} was not confirmed. `) + reason(error));
}

async function submit() {
  const mine = editing;
  if (!mine || input("text").readOnly) return;
  const { operation, base } = mine;
  const target = operation === "set" ? base.path : join(base.path, input("child").value);
  freeze(true);
  try {
    // Versions begin anew in a znode that is created again, so the server would see no conflict.
    if (operation === "set" && BigInt(znode?.czxid ?? 0) > BigInt(base.czxid)) return await showConflict(mine);
    try {
      await send({ operation, path: target, version: base.version, dataBase64: encode(input("text").value) });
    } catch (error) {
      if (error instanceof Refused && error.status === 409 && operation === "set") return await showConflict(mine);
      throw error;
    }
    if (mine !== editing) return;
    closeEditor();
    if (operation === "create") location.hash = link(target);
    else void load();
  } catch (error) {
    complain(error, target, mine === editing);
  } finally {
    if (mine === editing) freeze(false);
  }
}

async function remove() {
  if (!znode || !confirm(`Delete ${path}?`)) return;
  const { path: target, version } = znode, draft = editing;
  const isHere = () => znode?.path === target && editing === draft;
  try {
    await send({ operation: "delete", path: target, version });
    if (isHere()) location.hash = link(above(target));
  } catch (error) {
    complain(error, target, isHere());
  }
}
