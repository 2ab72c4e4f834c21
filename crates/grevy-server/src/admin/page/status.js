/* The state of the server */

/** Time between two looks in ms, and every how many looks the expensive numbers are read. */
const EVERY = 2000, SELDOM = 5;
/** Points in the graph, connections, and other rows that are shown. */
const POINTS = 120, ROWS = 200, FEW = 10;

/** The last numbers, and when they came. @type {Facts | null} */
let last = null;
/** @type {number[][]} */
const rates = [];

/** @param {string} text @param {boolean} good */
function state(text, good) {
  byId("state").textContent = text;
  byId("state").className = good ? "good" : "bad";
}

/** @param {number} now @param {Facts} m */
function graph(now, m) {
  const before = last;
  if (before && m.packets_received >= before.m.packets_received && now > before.now) {
    rates.push(["packets_received", "packets_sent"].map(key => (m[key] - before.m[key]) * 1000 / (now - before.now)));
    if (rates.length > POINTS) rates.shift();
  }
  last = { now, m };
  const peak = Math.max(1, ...rates.flat()), start = POINTS - rates.length;
  for (const [i, id] of ["received", "sent"].entries())
    byId(id).setAttribute("points", rates.map((r, x) => `${start + x},${98 - 94 * (r[i] ?? 0) / peak}`).join(" "));
  byId("peak").textContent = rates.length ? `peak ${number(Math.round(peak))}` : "";
}

/** @param {Facts} m @param {Facts} stats */
function show(m, stats) {
  const s = stats.server_stats || {};
  /** @param {string} name @param {string} value */
  const tile = (name, value) => make("div", {}, make("b", {}, value), name);
  byId("version").textContent = m.version || "";
  byId("tiles").replaceChildren(
    tile("role", m.server_state || "–"),
    tile("zxid", s.last_processed_zxid === undefined ? "–" : "0x" + BigInt(s.last_processed_zxid).toString(16)),
    tile("up for", duration(m.uptime || 0)),
    tile("znodes", number(m.znode_count)),
    tile("data", bytes(m.approximate_data_size ?? 0)),
    tile("sessions", number(m.global_sessions)),
    tile("ephemerals", number(m.ephemerals_count)),
    tile("watches", number(m.watch_count)),
    tile("unanswered requests", number(m.outstanding_requests)),
    tile("latency ms, avg / max", `${(m.avg_latency ?? 0).toFixed(2)} / ${number(m.max_latency)}`),
    tile("write ms, p99", number(m.p99_updatelatency)),
    tile("log sync ms, avg / max", `${(m.avg_fsynctime ?? 0).toFixed(2)} / ${number(m.max_fsynctime)}`),
    tile("snapshots + log", bytes((s.data_dir_size ?? 0) + (s.data_dir_size === s.log_dir_size ? 0 : s.log_dir_size ?? 0))),
    tile("open files", number(m.open_file_descriptor_count)));
}

/** One row for each server: its own answer, and what this server knows about it. @param {Facts} e @param {Facts[]} servers */
function ensemble(e, servers) {
  byId("ensemble").hidden = byId("members-part").hidden = !e.member;
  if (!e.member) return;
  const led = e.leader_id === null || e.leader_id === undefined ? "No leader." :
    e.leader_id === e.myid ? `Server ${e.myid} leads (this one).` : `Server ${e.leader_id} leads; this is server ${e.myid}.`;
  byId("ensemble").textContent = `${led} Epoch ${e.epoch}; ${e.state.replace(" - broadcast", "")} for ${duration(e.state_for_ms)}.` +
    (e.waits ? ` This server ${e.read_only ? "serves reads only" : "does not serve"}: ${e.waits}.` : "");
  byId("ensemble").className = e.waits ? "bad" : "";
  byId("config").textContent = `${e.quorum_size} voters, configuration ${e.config_version}` + (e.proposed_version ? `, ${e.proposed_version} proposed` : "");
  /** @type {Map<string, Facts>} */
  const rows = new Map();
  for (const v of e.voters) {
    const reached = v.connected === false ? "missing: cannot be reached" : v.connected ? "connected" : "no contact yet";
    const supports = v.supports === null || e.leader_id ? "" : v.supports === v.sid ? ", votes for itself" : `, votes for server ${v.supports}`;
    rows.set(String(v.sid), { role: v.sid === e.leader_id ? "leader" : "voter", state: reached + supports, missing: v.connected === false });
  }
  for (const [at, l] of e.learners.entries()) {
    rows.set(String(l.sid ?? `without a history ${at + 1}`), {
      role: l.observer ? "observer" : l.voting ? "follower" : "non-voting follower", state: l.phase === "broadcast" ? "in sync" : l.phase,
      zxid: l.acked_zxid, behind: l.behind, since: new Date(l.established).toLocaleTimeString(),
    });
  }
  /** @type {Record<string, string>} */
  const roles = { leading: "leader", following: "follower", observing: "observer" }, doing = e.state.split(" ")[0];
  rows.set(String(e.myid), { role: roles[doing] ?? doing, state: e.read_only ? "serves reads" : e.waits ? "does not serve" : "serves", zxid: e.last_zxid, since: duration(e.state_for_ms) });
  for (const s of servers) {
    const known = rows.get(String(s.id)) ?? {};
    const told = s.unknown ? {} : s.missing ? { missing: true, state: `missing: ${s.missing}` } : { missing: false, clients: s.connections, zxid: s.zxid, behind: s.behind };
    rows.set(String(s.id), { role: s.isThis ? known.role : s.mode, ...known, ...told });
  }
  const order = [...rows.entries()].sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true }));
  byId("members").replaceChildren(...order.map(([id, s]) => row([`server ${id}${id === String(e.myid) ? " (this)" : ""}`, s.role ?? "–",
    make("td", { class: s.missing ? "long bad" : "" }, s.state ?? "serves"), s.zxid ?? "–", typeof s.behind === "number" ? number(s.behind) : "–",
    s.clients === undefined ? "–" : number(s.clients), s.since ?? "–"])));
}

/** Shows the busiest connections. Session ids and zxids have more digits than JavaScript's numbers; they are kept as texts. */
async function connections() {
  const text = await (await ask(`${BASE}/connections?most=${ROWS}`)).text();
  const list = JSON.parse(text.replace(/"(session_id|last_zxid)": ?(-?\d+)/g, '"$1": "$2"'));
  /** @param {string} digits */
  const hex = digits => "0x" + BigInt.asUintN(64, BigInt(digits)).toString(16);
  const all = /** @type {Facts[]} */ ([...(list.connections || []), ...(list.secure_connections || [])]);
  byId("count").textContent = list.total > all.length ? `${number(list.total)}, the busiest ${all.length}` : number(all.length);
  fill("connections", all.map(c => [c.remote_socket_address, c.session_id === "0" ? "–" : hex(c.session_id), number(c.session_timeout), c.last_operation,
    c.last_zxid === "-1" ? "–" : hex(c.last_zxid), number(c.packets_received), number(c.packets_sent), number(c.outstanding_requests), String(c.avg_latency), String(c.max_latency)]),
  "none: no client is connected to this server");
}

/** The load of all servers, as it was last told. @type {Facts} */
let told = {};
/** What its rows are, and the number that sorts them. Without one, the greatest share of any number does. */
let kind = "paths", order = "";
/** @type {Record<string, string>} */
const KINDS = { paths: "path", addresses: "address", sessions: "session", operations: "operation" };

/** Links a path, or its parent if a sequential znode was created, whose name went on with a number. @param {Facts} at */
const place = at => at.path ? make("a", { href: link(at.operation?.startsWith("create") && /[^/\p{L}\p{N}]$/u.test(at.path) ? above(at.path) : at.path) },
  plain(at.path) + (at.below ? (at.path === "/" ? "*" : "/*") : "")) : "";

function showLoad() {
  const servers = /** @type {Facts[]} */ (told.servers ?? []), silent = servers.filter(s => s.missing);
  const scope = servers.length < 2 ? "" : silent.length ? `of ${servers.length - silent.length} of ${servers.length} servers, ` : `of all ${servers.length} servers, `;
  byId("scope").textContent = scope + "in the last minute";
  byId("silent").replaceChildren(...silent.map(s => make("li", {}, `Without server ${s.id}: ${plain(s.missing)}.`)));
  byId("kind").textContent = KINDS[kind] ?? "";
  for (const button of byId("kinds").querySelectorAll("button")) button.setAttribute("aria-pressed", String(button.value === kind));
  for (const button of byId("orders").querySelectorAll("button")) {
    if (button.value === order) button.parentElement?.setAttribute("aria-sort", "descending");
    else button.parentElement?.removeAttribute("aria-sort");
  }
  const rows = /** @type {Facts[]} */ ([...told[kind] ?? []]);
  if (order) rows.sort((a, b) => b[order] - a[order]);
  /** @param {Facts} r @param {string} name @param {(n: number) => string} write */
  const cell = (r, name, write) => {
    const share = Math.round(100 * r[name] / (told.total?.[name] || 1));
    return make("td", {}, write(r[name]), make("span", { class: "weak" }, share ? ` ${Math.min(share, 100)} %` : ""));
  };
  const rate = (/** @type {number} */ n) => n.toLocaleString("en", { maximumFractionDigits: n < 10 ? 1 : 0 });
  fill("heavy", rows.slice(0, FEW).map(r => [kind === "paths" ? place(r) : r[KINDS[kind] ?? ""],
    cell(r, "requests_per_second", rate), cell(r, "bytes_per_second", bytes), cell(r, "ms_per_second", rate),
    make("td", {}, ...(kind === "operations" ? [] : [r.operation, " "]), kind === "paths" ? "" : place(r), kind === "addresses" ? "" : ` by ${r.address}`)]),
  told.refusal ?? (told.isOn === false ? "grevy.loadStatistics=false in zoo.cfg turns these numbers off" : "no requests in the last minute"));
  fill("slow", (told.slow_requests ?? []).slice(0, FEW).map((/** @type {Facts} */ r) => [make("td", {}, r.operation, " ", place(r)), new Date(r.time_ms).toLocaleTimeString(),
    ...[r.ms, r.queue_ms, r.disk_ms, r.quorum_ms, r.reply_ms].map(ms => number(Math.round(ms))), r.client + (servers.length < 2 ? "" : ` at server ${r.server}`)]),
  told.refusal ?? "none took 10 ms");
}

/** @param {Facts} m @param {Facts[]} limits */
function memory(m, limits) {
  const all = limits.find(l => l.limit === "memory");
  const names = { tree: "znodes", connections: "sessions and their connections", watches: "watches", unread_answers: "answers that clients have not read yet" };
  const uses = Object.entries(names).map(([key, name]) => /** @type {[string, number]} */ ([name, m[`${key}_memory_used_bytes`] ?? 0]));
  const known = uses.reduce((sum, [, size]) => sum + size, 0), total = Math.max(all?.used ?? 0, known);
  uses.push(["everything else", total - known]);
  byId("resident").textContent = all ? `${bytes(all.used)} of ${bytes(all.most)}` : "";
  fill("memory", uses.map(([name, size]) => [name, bytes(size), make("meter", { max: String(total || 1), value: String(size), "aria-label": `share of ${name}` })]), "");
}

/** @param {Facts} limits @param {Facts} stop @param {Facts} m */
function warnings(limits, stop, m) {
  // A server without others may never stop, which is nothing new.
  say("stop", byId("members-part").hidden ? "" : stop.mayStop ? "This server may stop: the others can do without it." : `This server should not stop now: ${stop.reason}.`);
  const all = /** @type {Facts[]} */ (limits.limits || []);
  byId("near").replaceChildren(...all.filter(l => l.near).map(l =>
    make("li", {}, `A limit is near: ${l.limit.replaceAll("_", " ")}, ${l.percent} % used${l.where ? ` at ${plain(l.where)}` : ""}. What helps: ${l.advice}.`)));
  /** @param {number} n @param {string} unit */
  const size = (n, unit) => unit === "bytes" ? bytes(n) : unit === "seconds" ? duration(n * 1000) : `${number(n)} ${unit}`;
  fill("limits", all.map(l => [l.limit.replaceAll("_", " "), size(l.used, l.unit), size(l.most, l.unit), `${l.percent} %`, plain(l.where ?? "–")]), "none");
  memory(m, all);
}

let round = 0;
/** The servers of the ensemble, as they answered last. @type {Facts} */
let answers = {};
async function refresh() {
  const isStatus = !byId("status").hidden;
  try {
    const ready = await (await fetch("ready", { cache: "no-store", signal: AbortSignal.timeout(10000) })).json();
    state(ready.reason ? "not serving: " + ready.reason : "serving", !ready.reason);
    if (isStatus) {
      const empty = () => ({});
      const [m, stats, members] = await Promise.all([command("monitor"), command("server_stats").catch(empty), command("ensemble")]);
      show(m, stats);
      graph(Date.now(), m);
      const isDue = round++ % SELDOM === 0;
      if (isDue && members.member) answers = await facts("servers", {}).catch(empty);
      ensemble(members, answers.servers ?? []);
      if (isDue) {
        const stop = fetch("may-stop", { cache: "no-store", signal: AbortSignal.timeout(10000) }).then(answer => answer.json());
        warnings(...await Promise.all([command("limits"), stop]), m);
        const mine = logins, heard = await facts("load", {}).catch(error => ({ refusal: reason(error) }));
        // Each user sees other paths.
        told = mine === logins ? heard : {};
        showLoad();
        await connections().catch(error => fill("connections", [], reason(error)));
      }
    }
  } catch {
    state("no answer from the server; trying again", false);
  }
  setTimeout(refresh, document.hidden ? SELDOM * EVERY : EVERY);
}
