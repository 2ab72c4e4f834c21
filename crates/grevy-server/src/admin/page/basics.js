// @ts-check
"use strict";
/* Rules for this page: no framework, nothing from elsewhere, and users' texts only as text nodes.
 * Answers may come late: check after each `await` that the user, the znode and the editor are still the same. */

/** @typedef {Record<string, any>} Facts */
/** @typedef {Node | string} Content */

/** @param {string} id @returns {HTMLElement} */
function byId(id) {
  const found = document.getElementById(id);
  if (!found) throw new Error(`the page lacks ${id}`);
  return found;
}
/** @param {string} id */
const input = id => /** @type {HTMLInputElement} */ (byId(id));

const BASE = /** @type {HTMLMetaElement} */ (document.querySelector("meta[name=commands]")).content;

/** Makes an element. Texts become text nodes, so they are never read as HTML.
 * @param {string} tag @param {Record<string, string>} attributes @param {...Content} content */
function make(tag, attributes, ...content) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...content);
  return element;
}
/** @param {Content[]} cells @param {string} [mark] */
const row = (cells, mark = "") => make("tr", mark ? { class: mark } : {}, ...cells.map(cell => cell instanceof HTMLTableCellElement ? cell : make("td", {}, cell)));
/** @param {string} id @param {Content[][]} rows @param {string} nothing */
const fill = (id, rows, nothing) =>
  byId(id).replaceChildren(...(rows.length ? rows.map(cells => row(cells)) : [row([make("td", { class: "weak", colspan: "10" }, nothing)])]));
/** @param {string} id @param {string} text */
function say(id, text) {
  byId(id).textContent = text;
  byId(id).hidden = !text;
}

/** @param {unknown} n */
const number = n => Number(n ?? 0).toLocaleString("en");
/** @param {number} n */
function bytes(n) {
  let unit = 0;
  for (; n >= 1024 && unit < 4; unit++) n /= 1024;
  return n.toFixed(unit ? 1 : 0) + " " + ["B", "KiB", "MiB", "GiB", "TiB"][unit];
}
/** @param {number} ms */
function duration(ms) {
  const s = Math.floor(ms / 1000), d = Math.floor(s / 86400), h = Math.floor(s / 3600) % 24, m = Math.floor(s / 60) % 60;
  return d ? `${d} d ${h} h` : h ? `${h} h ${m} min` : m ? `${m} min ${s % 60} s` : `${s} s`;
}
/** The time of today, or the date. @param {number} ms */
function time(ms) {
  const at = new Date(ms), isToday = at.toDateString() === new Date().toDateString();
  return ms <= 0 ? "–" : isToday ? at.toLocaleTimeString() : at.toLocaleDateString();
}
/** @param {number} ms */
const exactly = ms => ms > 0 ? new Date(ms).toLocaleString() : "–";
/** @param {unknown} error */
const reason = error => error instanceof Error ? error.message : String(error);

/** Shows control characters, which could hide or turn around a part of a name. @param {string} name */
const plain = name => name.replace(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, c => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));
/** @param {string} path */
const link = path => "#" + path.split("/").map(encodeURIComponent).join("/");
/** The path of the parent. @param {string} path */
const above = path => path.slice(0, path.lastIndexOf("/")) || "/";
/** @param {string} parent @param {string} name */
const join = (parent, name) => (parent === "/" ? "" : parent) + "/" + name;

/* Requests */

/** An answer that is no success, with the server's explanation. */
class Refused extends Error {
  /** @param {number} status @param {string} text */
  constructor(status, text) {
    super(text);
    this.status = status;
  }
}

/** The header of a user who has signed in. This tab forgets it when it is closed. @returns {Record<string, string>} */
function credentials() {
  const known = sessionStorage.getItem("credentials");
  return known ? { Authorization: `Basic ${known}` } : {};
}

/** @param {string} place @param {RequestInit} [options] */
async function ask(place, options = {}) {
  const answer = await fetch(place, { cache: "no-store", signal: AbortSignal.timeout(30000), ...options }).catch(error => {
    // Browsers say no more than "Failed to fetch".
    throw error instanceof TypeError ? new Error("The server does not answer. This page tries again by itself.") : error;
  });
  if (answer.ok) return answer;
  const text = await answer.json().then(it => it.error, () => "");
  throw new Refused(answer.status, text || `The server answered with status ${answer.status}`);
}
/** @param {string} name @returns {Promise<Facts>} */
const command = async name => (await ask(`${BASE}/${name}`)).json();
/** @param {string} name @param {Record<string, unknown>} parameters @param {RequestInit} [options] */
async function api(name, parameters, options = {}) {
  const query = Object.entries(parameters).map(([key, value]) => `${key}=${encodeURIComponent(String(value))}`);
  const mine = logins;
  try {
    return await ask(`api/${name}?${query.join("&")}`, { headers: credentials(), ...options });
  } catch (error) {
    if (!(error instanceof Refused) || error.status !== 401 || mine !== logins) throw error;
    if (credentials().Authorization) {
      isExpired = true;
      sessionStorage.removeItem("credentials");
      showUser();
    }
    throw isExpired ? new Refused(401, "You are signed out, because this server no longer takes your user and password. Sign in again.") : error;
  }
}
/** @param {string} name @param {Record<string, unknown>} parameters @returns {Promise<Facts>} */
const facts = async (name, parameters) => (await api(name, parameters)).json();

/** Saves the rest of an answer as a file. @param {Promise<Response>} asked @param {(answer: Response) => string} name */
async function download(asked, name) {
  say("trouble", "");
  try {
    const answer = await asked;
    const address = URL.createObjectURL(await answer.blob());
    make("a", { href: address, download: name(answer) }).click();
    setTimeout(() => URL.revokeObjectURL(address), 60000);
  } catch (error) {
    hasFailed ||= !(error instanceof Refused);
    say("trouble", reason(error));
  }
}
