// Refetches the page every two seconds and replaces its live sections. It also makes the / key
// focus the search box, and copies text. The pages work without this script.
//
// Pages use these attributes:
//
//   data-live      on an element with an ID: its contents are refreshed
//   data-pause     on a hidden button: it pauses and resumes the refreshing
//   data-in-place  on a link: following it changes only live sections, so the page is not reloaded
//   data-copy      on a hidden button: it copies the text of the element with this ID
"use strict";

const refreshInterval = 2000;
const stale = document.getElementById("stale");
const pauseButton = document.querySelector("[data-pause]");
let paused = false;

/** @type {WeakMap<Element, string>} The HTML that each live section last got from the server. */
const shown = new WeakMap();

/**
 * Reports whether replacing part would lose the user's text selection or keyboard focus.
 * @param {Element} part
 * @returns {boolean}
 */
function isBusy(part) {
  const selection = document.getSelection();
  const focused = document.activeElement;
  const losesFocus = part.contains(focused) && !focused.id && focused.matches(":focus-visible");
  return losesFocus || (!selection.isCollapsed && part.contains(selection.anchorNode));
}

/**
 * Replaces the contents of a live section. Charts are kept and only get new data. Elements with an
 * ID keep their scroll position, and stay open.
 * @param {Element} part
 * @param {Element} fresh
 */
function replace(part, fresh) {
  if (shown.get(part) === fresh.innerHTML) return;
  shown.set(part, fresh.innerHTML);
  const focusedID = part.contains(document.activeElement) ? document.activeElement.id : "";
  const charts = part.querySelectorAll("time-chart");
  const states = [...part.querySelectorAll("[id]")].map((e) => ({ id: e.id, top: e.scrollTop, left: e.scrollLeft, open: e.open }));
  part.replaceChildren(...fresh.childNodes);
  for (const chart of charts) {
    const successor = document.getElementById(chart.id);
    if (!successor) continue;
    successor.replaceWith(chart);
    chart.dataset.chart = successor.dataset.chart;
    chart.ariaLabel = successor.ariaLabel;
  }
  for (const { id, top, left, open } of states) {
    const successor = document.getElementById(id);
    if (successor && open) successor.open = true;
    if (top || left) successor?.scrollTo(left, top);
  }
  if (focusedID) document.getElementById(focusedID)?.focus({ preventScroll: true });
}

/** @param {boolean} requested The user has asked for new contents, so nothing holds them up. */
async function refresh(requested = false) {
  const parts = document.querySelectorAll("[data-live]");
  if (document.hidden || parts.length === 0) return;
  const address = location.href;
  try {
    // A paused page still sends requests, so that the node keeps collecting its messages.
    const response = await fetch(address.replace(/#.*/, ""), { headers: { Accept: "text/html" }, signal: AbortSignal.timeout(10000) });
    if (response.redirected) return location.reload(); // the login has expired
    // The selected node is gone or silent. The error page names it, and replaces its stale figures.
    if ([404, 503].includes(response.status) && new URL(address).searchParams.get("node")) return location.reload();
    if (!response.ok && response.status !== 404) throw new Error(response.statusText);
    const next = new DOMParser().parseFromString(await response.text(), "text/html");
    stale.hidden = true;
    if (address !== location.href || (paused && !requested)) return;
    for (const part of parts) {
      const fresh = next.getElementById(part.id);
      if (fresh && (requested || !isBusy(part))) replace(part, fresh);
    }
  } catch {
    stale.hidden = false;
  }
}

async function keepFresh() {
  await refresh();
  setTimeout(keepFresh, refreshInterval);
}
setTimeout(keepFresh, refreshInterval);
document.addEventListener("visibilitychange", () => refresh());

document.addEventListener("keydown", (event) => {
  const typing = event.target.closest("input, textarea, select");
  if (event.key === "/" && !typing && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    document.getElementById("find")?.focus();
  }
});

if (pauseButton) {
  pauseButton.hidden = false;
  pauseButton.addEventListener("click", () => {
    paused = !paused;
    pauseButton.textContent = paused ? "Resume" : "Pause";
    pauseButton.classList.toggle("paused", paused);
    if (!paused) refresh(true);
  });
}

document.addEventListener("click", (event) => {
  const link = event.target.closest("a[data-in-place]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  history.replaceState(null, "", link.href.replace(/#.*/, ""));
  refresh(true);
});

/**
 * Copies the text of an element. The clipboard API needs HTTPS or localhost, but a console on a
 * local network often has neither.
 * @param {Element} source
 * @returns {Promise<boolean>}
 */
async function copy(source) {
  document.getSelection().selectAllChildren(source);
  try {
    await navigator.clipboard.writeText(source.textContent);
    return true;
  } catch {
    return document.execCommand("copy");
  }
}

for (const button of document.querySelectorAll("[data-copy]")) {
  button.hidden = false;
  button.addEventListener("click", async () => {
    button.textContent = (await copy(document.getElementById(button.dataset.copy))) ? "Copied" : "Press Ctrl+C";
    setTimeout(() => (button.textContent = "Copy"), 2000);
  });
}

// Selecting a topic loads a new page, on which the tree should be where it was.
const selectedRow = document.querySelector("#tree [aria-current]");
if (selectedRow) {
  const tree = selectedRow.parentElement;
  tree.scrollTop = Number(sessionStorage.getItem("tree"));
  const top = selectedRow.offsetTop - tree.scrollTop;
  if (top < 0 || top + selectedRow.offsetHeight > tree.clientHeight) tree.scrollTop = selectedRow.offsetTop - tree.clientHeight / 2;
}
addEventListener("pagehide", () => sessionStorage.setItem("tree", document.getElementById("tree")?.scrollTop ?? 0));
