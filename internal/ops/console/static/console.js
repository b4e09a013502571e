// Refetches the page every two seconds and replaces its live sections, and makes the / key focus
// the search box. The pages also work without this script.
//
// Pages use these attributes:
//
//   data-live      on an element with an ID: its contents are refreshed
//   data-pause     on a hidden button: it pauses and resumes the refreshing
//   data-in-place  on a link: following it changes only live sections, so the page is not reloaded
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
 * Replaces the contents of a live section. Charts are kept and only get new data.
 * @param {Element} part
 * @param {Element} fresh
 */
function replace(part, fresh) {
  if (shown.get(part) === fresh.innerHTML) return;
  shown.set(part, fresh.innerHTML);
  const focusedID = part.contains(document.activeElement) ? document.activeElement.id : "";
  const charts = part.querySelectorAll("time-chart");
  part.replaceChildren(...fresh.childNodes);
  for (const chart of charts) {
    const successor = document.getElementById(chart.id);
    if (!successor) continue;
    successor.replaceWith(chart);
    chart.dataset.chart = successor.dataset.chart;
    chart.ariaLabel = successor.ariaLabel;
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
