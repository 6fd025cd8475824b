// Takes what has changed from the page as it is now, while somebody looks at it.
"use strict";

const silent = document.getElementById("silent");

async function refresh() {
  if (document.hidden) return;
  try {
    const answer = await fetch(location.href, { cache: "no-store", signal: AbortSignal.timeout(5000) });
    if (!answer.ok) throw new Error(answer.statusText);
    const now = new DOMParser().parseFromString(await answer.text(), "text/html");
    for (const part of document.querySelectorAll("[data-live]")) {
      const fresh = now.getElementById(part.id);
      if (fresh && fresh.innerHTML !== part.innerHTML) part.innerHTML = fresh.innerHTML;
    }
    document.title = now.title;
    silent.hidden = true;
  } catch {
    silent.hidden = false;
  }
}

setInterval(refresh, 2000);
