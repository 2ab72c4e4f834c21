/* The tree */

/** Children to show first, and at most. */
const PAGE = 100, MOST = 1000;
/** Longest data to show: characters of text, bytes in hex, and bytes after unpacking. */
const LONGEST_TEXT = 1 << 20, LONGEST_HEX = 16 << 10, LONGEST_UNPACKED = 4 << 20;
/** Sessions in one question, which has room in a request's first line. */
const SESSIONS = 400;

let path = "/", shown = PAGE, turn = 0;
/** Whether the newest reading is under way, and whether the last one has failed. */
let isLoading = false, hasFailed = false;
/** The znode at `path` as it was last read; null until then. @type {Facts | null} */
let znode = null;
/** @type {Uint8Array<ArrayBuffer>} */
let data = new Uint8Array();
/** Names with fresh changes. @type {Set<string>} */
let fresh = new Set();
let following = new AbortController();

/** Forgets the znode and its editor, and drops the answers that are under way. */
function leave() {
  turn++;
  znode = null;
  hasFailed = false;
  following.abort();
  closeEditor();
  for (const id of ["edit", "add", "delete"]) byId(id).hidden = true;
}

/** Opens a znode. @param {string} next */
function visit(next) {
  leave();
  path = next;
  shown = PAGE;
  fresh = new Set();
  input("filter").value = "";
  input("queue").checked = false;
  input("format").value = "auto";
  byId("changes").replaceChildren();
  const names = path.split("/").filter(Boolean);
  const crumbs = names.map((name, at) => make("a", { href: link("/" + names.slice(0, at + 1).join("/")) }, plain(name)));
  byId("crumbs").replaceChildren(make("a", { href: "#/" }, "/"), ...crumbs.flatMap((crumb, at) => at ? [" / ", crumb] : [" ", crumb]));
  byId("crumbs").lastElementChild?.setAttribute("aria-current", "page");
  void load();
  follow();
}

/** Reads the znode and its children anew. */
async function load() {
  const mine = ++turn;
  isLoading = true;
  try {
    // At the start, the server may not have served yet.
    if (!isIdentified) await identify();
    const isQueue = input("queue").checked;
    const list = () => facts("children", { path, most: Math.min(shown, MOST), filter: isQueue ? "" : input("filter").value, order: input("queue").checked ? "sequence" : "name" });
    const found = await facts("znode", { path });
    let below = await list();
    // Locks and elections are queues of ephemeral znodes.
    if (mine === turn && !znode && !input("filter").value && below.total > 0 && below.sequential === below.total && below.children[0]?.kind === "ephemeral") {
      input("queue").checked = true;
      below = await list();
    }
    if (mine !== turn) return;
    // The message about a refused change stays.
    if (hasFailed) say("trouble", "");
    hasFailed = false;
    byId("columns").hidden = false;
    showChildren(below);
    await showZnode(found);
  } catch (error) {
    if (mine !== turn) return;
    hasFailed = true;
    say("trouble", reason(error));
    // A text that the user has begun stays, and so does a znode whose server restarts.
    byId("columns").hidden = !editing && (!znode || error instanceof Refused && error.status < 500);
  } finally {
    if (mine === turn) isLoading = false;
  }
}

/** The facts behind the rows that are shown. */
let listed = "";
/** @param {Facts} below */
function showChildren(below) {
  const isQueue = input("queue").checked, filter = input("filter").value;
  const children = /** @type {Facts[]} */ (below.children);
  byId("total").textContent = number(below.total) + (below.searched < below.total ? `, of which ${number(below.searched)} were searched` : "") +
    (filter && !isQueue ? `, ${number(below.matching)} match` : "");
  byId("queue-part").hidden = !below.sequential;
  byId("filter").hidden = isQueue;
  byId("more").hidden = !below.hasMore || shown >= MOST;
  byId("rest").hidden = !below.hasMore || shown < MOST;
  /** @param {string[]} names */
  const heads = names => make("tr", {}, ...names.map(name => make("th", ["version", "changed", "since"].includes(name) ? { class: "wide" } : {}, name)));
  byId("heads").replaceChildren(heads(isQueue ? ["name", "place", "client", "since"] : ["name", "children", "data", "version", "changed"]));
  // A click is lost if its link is replaced while the button is down.
  const before = listed;
  listed = JSON.stringify([path, isQueue, filter, children, [...fresh], new Date().toDateString()]);
  if (listed === before) return;
  const focused = document.activeElement?.getAttribute("href");
  // Several readers of a lock can hold it together, up to the first writer.
  let readers = 0;
  while (/read|rlock/i.test(children[readers]?.name ?? "")) readers++;
  byId("children").replaceChildren(...children.map((c, at) => {
    const name = make("td", {}, make("a", { href: link(join(path, c.name)) }, plain(c.name)));
    const isEphemeral = c.kind === "ephemeral";
    const place = at < Math.max(readers, 1) ? (isEphemeral ? make("b", { class: "good" }, "holder") : "next") : `waits, ${at + 1}`;
    const changed = make("td", { class: "wide" }, time(isQueue ? c.ctime : c.mtime));
    const client = make("td", isEphemeral ? { "data-session": c.ephemeralOwner } : {}, isEphemeral ? c.ephemeralOwner : "–");
    const cells = !c.kind ? [name, make("td", { class: "weak", colspan: "4" }, "not readable for you")] :
      isQueue ? [name, make("td", {}, place), client, changed] :
        [name, number(c.numChildren), bytes(c.dataLength), make("td", { class: "wide" }, number(c.version)), changed];
    return row(cells, fresh.has(c.name) ? "new" : "");
  }));
  if (!children.length) byId("children").replaceChildren(row([make("td", { class: "weak", colspan: "5" }, filter ? "no name matches" : "none")]));
  for (const a of byId("children").querySelectorAll("a")) if (a.getAttribute("href") === focused) a.focus();
  void findOwners();
}

/** Adds the address of each session that is shown. */
async function findOwners() {
  const places = /** @type {HTMLElement[]} */ ([...document.querySelectorAll("[data-session]")]);
  const sessions = [...new Set(places.map(place => place.dataset.session))];
  if (!sessions.length) return;
  const owners = await facts("owners", { sessions: sessions.slice(0, SESSIONS).join(",") }).catch(() => /** @type {Facts} */ ({}));
  for (const place of places) {
    const owner = owners[place.dataset.session ?? ""];
    if (!owner) continue;
    const at = owner.server === undefined ? "" : ` at server ${owner.server}`;
    place.textContent = owner.address ? owner.address + at : owner.server === undefined ? `session ${place.dataset.session}` : `a client${at}`;
    place.title = `session ${place.dataset.session}`;
  }
}

/** @param {string} letters */
function allowed(letters) {
  /** @type {Record<string, string>} */
  const words = { c: "create children", d: "delete children", r: "read", w: "change the data", a: "change this list" };
  return [...letters].map(letter => words[letter]).join(", ") || "do nothing";
}

/** @param {Facts} found */
const dataOf = found => Uint8Array.from(atob(found.dataBase64 ?? ""), c => c.charCodeAt(0));

/** @param {Facts} found */
async function showZnode(found) {
  // A server that has restarted may show or hide the data of the same version.
  const isSame = znode?.mzxid === found.mzxid && znode?.dataBase64 === found.dataBase64;
  znode = found;
  if (!isSame) data = dataOf(found);
  byId("length").textContent = found.dataBase64 === null && isDataShown ? "null" : bytes(found.dataLength);
  const isEphemeral = found.kind === "ephemeral";
  byId("holder").hidden = !isEphemeral;
  if (!isEphemeral) byId("holder").replaceChildren();
  else if (!isSame) byId("holder").replaceChildren("Ephemeral, held by ", make("b", { "data-session": found.ephemeralOwner }, found.ephemeralOwner), ` since ${exactly(found.ctime)}`);
  byId("acl").replaceChildren(...found.acl.map((/** @type {string} */ entry) => make("li", {}, plain(entry))), make("li", { class: "weak" }, `You may ${allowed(found.may)}.`));
  const kind = found.kind === "ttl" ? `deleted after ${duration(found.ttl)} without children and changes` : found.kind;
  const stat = { kind, version: found.version, created: `${exactly(found.ctime)}, ${found.czxid}`, changed: `${exactly(found.mtime)}, ${found.mzxid}`,
    "children changed": found.pzxid, "versions of children and access": `${found.cversion}, ${found.aversion}`, descendants: number(found.descendants) };
  byId("stat").replaceChildren(...Object.entries(stat).flatMap(([name, value]) => [make("dt", {}, name), make("dd", {}, String(value))]));
  const isText = found.isComplete && decode(data) !== null && isDataShown;
  for (const id of ["format", "save", "export"]) byId(id).hidden = !isDataShown;
  byId("fixed").hidden = edits;
  byId("edit").hidden = !edits || !found.may.includes("w") || !isText;
  byId("add").hidden = !edits || !found.may.includes("c") || isEphemeral;
  byId("delete").hidden = !edits || path === "/" || found.numChildren > 0;
  void findOwners();
  if (!isSame) await showData();
}

/** The bytes as text; null if they are something else. @param {Uint8Array} bytes */
function decode(bytes) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    // eslint-disable-next-line no-control-regex
    return /[\0-\x08\x0e-\x1f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

/** Indents JSON, and leaves long numbers as they are. Null if the text is not JSON. @param {string} text */
function indent(text) {
  try {
    if (typeof JSON.parse(text) !== "object") return null;
  } catch {
    return null;
  }
  let depth = 0, out = "";
  const line = () => "\n" + "  ".repeat(depth);
  for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g)) {
    if (token === "{" || token === "[") {
      depth++;
      out += token + line();
    } else if (token === "}" || token === "]") {
      depth--;
      out = /[{[]\s*$/.test(out) ? out.trimEnd() + token : out + line() + token;
    } else out += token === "," ? token + line() : token === ":" ? ": " : token;
  }
  return out;
}

/** @param {Uint8Array} bytes */
function hex(bytes) {
  const lines = [];
  for (let at = 0; at < Math.min(bytes.length, LONGEST_HEX); at += 16) {
    const part = [...bytes.subarray(at, at + 16)];
    const digits = part.map(byte => byte.toString(16).padStart(2, "0")).join(" ").padEnd(47);
    lines.push(`${at.toString(16).padStart(6, "0")}  ${digits}  ${part.map(byte => byte > 31 && byte < 127 ? String.fromCharCode(byte) : "·").join("")}`);
  }
  return lines.join("\n");
}

/** Unpacks gzip or zlib data. Stops at a limit, because a little data can unpack to very much.
 * @param {Uint8Array<ArrayBuffer>} packed @returns {Promise<[Uint8Array<ArrayBuffer>, boolean] | null>} the data, and whether that is all of it */
async function unpack(packed) {
  const format = packed[0] === 0x1f && packed[1] === 0x8b ? "gzip" : packed[0] === 0x78 && ((packed[0] << 8) + (packed[1] ?? 0)) % 31 === 0 ? "deflate" : null;
  if (!format) return null;
  const reader = new Blob([packed]).stream().pipeThrough(new DecompressionStream(format)).getReader();
  const parts = [];
  let len = 0;
  try {
    while (len <= LONGEST_UNPACKED) {
      const { done, value } = await reader.read();
      if (done) return [await joined(parts), true];
      parts.push(value);
      len += value.length;
    }
    void reader.cancel();
    return [(await joined(parts)).slice(0, LONGEST_UNPACKED), false];
  } catch {
    return null;
  }
}
/** @param {Uint8Array<ArrayBuffer>[]} parts */
const joined = async parts => new Uint8Array(await new Blob(parts).arrayBuffer());

async function showData() {
  if (!znode) return;
  const format = input("format").value, wanted = data, notes = [];
  let seen = data;
  if (format === "unpacked" || format === "auto") {
    const result = await unpack(data);
    if (!znode || wanted !== data || format !== input("format").value) return;
    if (result) {
      seen = result[0];
      notes.push(result[1] ? `unpacked: ${bytes(seen.length)}` : `unpacked: the first ${bytes(LONGEST_UNPACKED)}`);
    } else if (format === "unpacked") notes.push("This data is neither gzip nor zlib.");
  }
  const text = format === "hex" ? null : format === "text" ? new TextDecoder().decode(seen) : decode(seen);
  const json = text === null || format === "text" ? null : indent(text);
  if (format === "json" && json === null) notes.push("This data is not JSON.");
  if (!znode.isComplete) notes.push("Only the beginning is shown. Download the data to see all of it.");
  else if (text === null && seen.length > LONGEST_HEX) notes.push(`The first ${bytes(LONGEST_HEX)} are shown.`);
  else if (text !== null && text.length > LONGEST_TEXT) notes.push(`The first ${number(LONGEST_TEXT)} characters are shown.`);
  byId("content").className = text === null ? "hex" : "";
  byId("content").textContent = text === null ? hex(seen) : (json ?? text).slice(0, LONGEST_TEXT);
  if (!isDataShown) notes.splice(0, notes.length, "grevy.pageData=false in zoo.cfg hides the data of all znodes.");
  else if (!data.length) notes.push("This znode has no data.");
  byId("content").hidden = !data.length || editing?.operation === "set";
  say("note", notes.join(" "));
}
