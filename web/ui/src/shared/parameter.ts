// A choice on a part of a page, kept in the address. So Back, a reload and a link show it again.

import { useEffect, useState } from 'preact/hooks'

// currentParameters returns those of the address, also the ones that were set after the page got its route.
export const currentParameters = () => new URLSearchParams(location.hash.replace(/^[^?]*/, ''))

// useParameter makes no new entry in the history, and leaves the usual value out of the address.
export function useParameter(name: string, usual = ''): [string, (value: string) => void] {
  const read = () => currentParameters().get(name) ?? usual
  const [value, setValue] = useState(read)
  useEffect(() => {
    const follow = () => setValue(read())
    addEventListener('hashchange', follow)
    return () => removeEventListener('hashchange', follow)
  }, [])
  const choose = (chosen: string) => {
    const parameters = currentParameters()
    if (chosen === usual) parameters.delete(name)
    else parameters.set(name, chosen)
    history.replaceState(history.state, '', location.hash.split('?')[0] + (parameters.size > 0 ? `?${parameters}` : ''))
    setValue(chosen)
  }
  return [value, choose]
}
