/* Live changes */

/** Ends the old stream of changes, and begins one for the present path. */
function follow() {
  following.abort();
  following = new AbortController();
  byId("live").textContent = "";
  if (!byId("data").hidden && !document.hidden) void hear(path, following.signal);
}

/** @param {string} top @param {AbortSignal} signal */
async function hear(top, signal) {
  while (!signal.aborted) {
    let pause = 3000;
    try {
      const answer = await api("changes", { path: top }, { signal });
      const reader = /** @type {ReadableStream<Uint8Array<ArrayBuffer>>} */ (answer.body).pipeThrough(new TextDecoderStream()).getReader();
      byId("live").textContent = "as they happen";
      // The stream lacks the changes between the last reading and its own start.
      soon();
      for (let rest = ""; ;) {
        const { done, value } = await reader.read();
        if (signal.aborted) return;
        if (done) break;
        const lines = (rest + value).split("\n");
        rest = lines.pop() ?? "";
        for (const line of lines.filter(Boolean)) if (note(JSON.parse(line), top)) pause = 10000;
      }
      byId("live").textContent = pause > 3000 ? "paused: there are too many" : "interrupted";
    } catch (error) {
      if (signal.aborted) return;
      byId("live").textContent = error instanceof Refused ? `interrupted: ${reason(error)}` : "interrupted";
    }
    await new Promise(done => setTimeout(done, pause));
    if (signal.aborted) return;
    // A server that comes back may have other settings.
    isIdentified = false;
    soon();
  }
}

/** Lists changes. Returns whether there were too many. @param {Facts} line @param {string} top */
function note(line, top) {
  const now = new Date().toLocaleTimeString();
  const above = top === "/" ? "/" : top + "/";
  for (const { change, path: at } of line.changes) {
    if (at.startsWith(above)) fresh.add(at.slice(above.length).split("/")[0]);
    byId("changes").prepend(make("li", {}, `${now} ${change} `, make("a", { href: link(at) }, plain(at))));
  }
  if (line.count > line.changes.length) byId("changes").prepend(make("li", { class: "weak" }, `${now} and ${number(line.count - line.changes.length)} more`));
  while (byId("changes").children.length > 50) byId("changes").lastElementChild?.remove();
  soon();
  return line.isFlood;
}

let isPlanned = false;
/** Reads the znode again, at most once a second. */
function soon() {
  if (isPlanned) return;
  isPlanned = true;
  setTimeout(() => {
    isPlanned = false;
    if (byId("data").hidden) return;
    // A new reading drops the one before, so a slow server would never get an answer shown.
    if (isLoading) soon();
    else void load().then(() => fresh.clear());
  }, 1000);
}
