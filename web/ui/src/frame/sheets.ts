// Style sheets that did not load. Vite asks for each sheet only once, so its page would stay without styles.

const failed = new Set<HTMLLinkElement>()

// loadAgain keeps each sheet in its place, because the order of the sheets decides between their rules.
function loadAgain() {
  for (const link of failed) link.replaceWith(link.cloneNode())
  failed.clear()
}

// retryStyleSheets asks for failed sheets again at each event that may open a page or a form.
export function retryStyleSheets() {
  addEventListener('error', (e) => e.target instanceof HTMLLinkElement && failed.add(e.target), true)
  for (const event of ['click', 'keydown', 'hashchange']) addEventListener(event, loadAgain, true)
}
