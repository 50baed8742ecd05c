// The title of the browser's tab, by which people tell their open dashboards apart.

import { useEffect } from 'preact/hooks'
import { visible } from '../../shared/format'

export function useTabTitle(...parts: (string | undefined)[]) {
  const title = visible([...parts, 'Varve'].filter(Boolean).join(' · '))
  useEffect(() => {
    document.title = title
  }, [title])
}
