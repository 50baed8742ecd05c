// The title of the browser's tab, by which people tell their open dashboards apart.

import { useEffect } from 'preact/hooks'
import { visible } from '../../shared/format'

// useTabTitle sets the title to the parts that are not empty, followed by the product's name: "web-1 · Hosts · Varve". Names come from
// users and from labels, so visible escapes the invisible characters in them.
export function useTabTitle(...parts: (string | undefined)[]) {
  const title = visible([...parts, 'Varve'].filter(Boolean).join(' · '))
  useEffect(() => {
    document.title = title
  }, [title])
}
