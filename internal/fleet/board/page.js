// Keeps the page up to date: every two seconds it asks for the page again and replaces the parts that
// changed. A part in which somebody types, chooses or marks text is left alone until they are done.
'use strict';

const every = 2000;
const stale = document.getElementById('stale');
/** @type {Map<string, string>} */
const shown = new Map(); // what the server last sent of each part, by its id

/** @param {Element} part */
function busy(part) {
  const focus = document.activeElement, marked = document.getSelection();
  return part.contains(focus) && focus.matches('input, select, textarea') || !marked.isCollapsed && marked.containsNode(part, true);
}

/**
 * @param {Element} old
 * @param {Element} fresh
 */
function replace(old, fresh) {
  const focus = old.contains(document.activeElement) && document.activeElement.getAttribute('href');
  const open = new Map([...old.querySelectorAll('details')].map(d => [d.id, d.open]));
  old.replaceChildren(...fresh.childNodes);
  old.querySelectorAll('details').forEach(d => { d.open = open.get(d.id) ?? d.open; });
  if (focus) [...old.querySelectorAll('a')].find(a => a.getAttribute('href') === focus)?.focus({preventScroll: true});
  copies(old);
}

async function refresh() {
  const began = performance.now();
  if (!document.hidden) {
    try {
      const answer = await fetch(location.href);
      if (answer.redirected) return location.reload(); // signed out
      if (!answer.ok) throw new Error(answer.status);
      const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
      for (const old of document.querySelectorAll('[data-live]')) {
        const fresh = page.getElementById(old.id);
        if (!fresh || busy(old) || shown.get(old.id) === fresh.innerHTML) continue;
        shown.set(old.id, fresh.innerHTML);
        replace(old, fresh);
      }
      stale.hidden = true;
    } catch {
      stale.hidden = false;
    }
  }
  setTimeout(refresh, Math.max(every, 10 * (performance.now() - began))); // a slow answer is asked for less often
}

/**
 * Puts a button beside each command.
 * @param {ParentNode} part
 */
function copies(part) {
  if (!navigator.clipboard) return;
  for (const line of part.querySelectorAll('.line')) {
    const button = document.createElement('button');
    button.textContent = 'Copy';
    button.addEventListener('click', async () => {
      await navigator.clipboard.writeText(line.querySelector('code').textContent);
      button.textContent = 'Copied';
    });
    line.append(button);
  }
}

document.querySelectorAll('[data-live]').forEach(part => shown.set(part.id, part.innerHTML));
document.querySelectorAll('.filter select').forEach(s => s.addEventListener('change', () => s.form.requestSubmit()));
copies(document);
if (stale && shown.size) setTimeout(refresh, every);
