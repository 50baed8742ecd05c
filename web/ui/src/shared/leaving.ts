// Asks before typed work is lost to a link, Back, a reload or a closed tab. useForm registers each open form here.

// OpenForm says whether a form holds unsaved changes. place names the parameters of the address that keep the form open, so that the
// others may change without a question. Without it, each change of the address asks.
export interface OpenForm { changed(): boolean; place?: string[] }

const openForms = new Set<OpenForm>()

// watchForm returns the function that ends the watch.
export function watchForm(form: OpenForm) {
  openForms.add(form)
  return () => void openForms.delete(form)
}

// The browser's own dialog blocks the page. So the answer is there before a navigation removes the form.
export const askToDiscard = () => confirm('Discard your unsaved changes?')

// mayCloseForms is for a button outside a form that closes the form.
export const mayCloseForms = () => ![...openForms].some((form) => form.changed()) || askToDiscard()

function placeIn(address: string, names: string[]): string {
  const [page, ...query] = new URL(address).hash.split('?')
  const parameters = new URLSearchParams(query.join('?'))
  return JSON.stringify([page, names.map((name) => parameters.getAll(name))])
}

// mayFollow decides whether the page follows a changed address. If the user stays, it puts the old address back.
export function mayFollow({ oldURL, newURL }: HashChangeEvent): boolean {
  const closes = ({ place }: OpenForm) => !place || placeIn(oldURL, place) !== placeIn(newURL, place)
  if (![...openForms].some((form) => form.changed() && closes(form)) || askToDiscard()) return true
  history.pushState(null, '', oldURL)
  return false
}

// guardUnload makes the browser ask before a reload, a link to another site, or the closing of the tab.
export function guardUnload() {
  addEventListener('beforeunload', (e) => {
    if ([...openForms].some((form) => form.changed())) e.preventDefault()
  })
}
