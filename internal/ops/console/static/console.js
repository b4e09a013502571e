// The pages work without this. It fetches the page again every two seconds and replaces what is live on it, and it has / go to the search.
"use strict";

const every = 2000;
const stale = document.getElementById("stale");

// isBusy: somebody has marked text there, or is about to use a link or a button by keyboard.
function isBusy(part) {
  const marked = document.getSelection();
  return part.contains(document.activeElement) || (!marked.isCollapsed && part.contains(marked.anchorNode));
}

async function refresh() {
  const parts = document.querySelectorAll("[data-live]");
  if (document.hidden || parts.length === 0) return;
  try {
    const answer = await fetch(location.href.replace(/#.*/, ""), { headers: { Accept: "text/html" }, signal: AbortSignal.timeout(10000) });
    if (answer.redirected) return location.reload(); // the login has ended
    if (!answer.ok && answer.status !== 404) throw new Error(answer.statusText);
    const next = new DOMParser().parseFromString(await answer.text(), "text/html");
    for (const part of parts) {
      const now = next.getElementById(part.id);
      if (now && !isBusy(part) && now.innerHTML !== part.innerHTML) part.replaceChildren(...now.childNodes);
    }
    stale.hidden = true;
  } catch {
    stale.hidden = false;
  }
}

async function keepFresh() {
  await refresh();
  setTimeout(keepFresh, every);
}
setTimeout(keepFresh, every);
document.addEventListener("visibilitychange", refresh);

document.addEventListener("keydown", (event) => {
  const writing = event.target.closest("input, textarea, select");
  if (event.key === "/" && !writing && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    document.getElementById("find")?.focus();
  }
});
