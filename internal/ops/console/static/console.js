// Refetches the page every two seconds and replaces its live sections, and makes the / key focus
// the search box. The pages also work without this script.
"use strict";

const refreshInterval = 2000;
const stale = document.getElementById("stale");

// isBusy reports whether the user has selected text in part, or has the keyboard focus there.
function isBusy(part) {
  const selection = document.getSelection();
  return part.contains(document.activeElement) || (!selection.isCollapsed && part.contains(selection.anchorNode));
}

async function refresh() {
  const parts = document.querySelectorAll("[data-live]");
  if (document.hidden || parts.length === 0) return;
  try {
    const response = await fetch(location.href.replace(/#.*/, ""), { headers: { Accept: "text/html" }, signal: AbortSignal.timeout(10000) });
    if (response.redirected) return location.reload(); // the login has expired
    if (!response.ok && response.status !== 404) throw new Error(response.statusText);
    const next = new DOMParser().parseFromString(await response.text(), "text/html");
    for (const part of parts) {
      const fresh = next.getElementById(part.id);
      if (fresh && !isBusy(part) && fresh.innerHTML !== part.innerHTML) part.replaceChildren(...fresh.childNodes);
    }
    stale.hidden = true;
  } catch {
    stale.hidden = false;
  }
}

async function keepFresh() {
  await refresh();
  setTimeout(keepFresh, refreshInterval);
}
setTimeout(keepFresh, refreshInterval);
document.addEventListener("visibilitychange", refresh);

document.addEventListener("keydown", (event) => {
  const typing = event.target.closest("input, textarea, select");
  if (event.key === "/" && !typing && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    document.getElementById("find")?.focus();
  }
});
