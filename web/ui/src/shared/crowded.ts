// A cut number is a wrong number, so a table whose numbers do not fit gets fewer of them in a line.

import type { RefObject } from 'preact'
import { useEffect } from 'preact/hooks'

// markCrowded never lowers the width, so that rows keep their height while they scroll.
function markCrowded(box: HTMLElement) {
  const overflows = (element: Element) => element.scrollWidth > element.clientWidth
  if (overflows(box)) box.toggleAttribute('data-crowded', true) // The cells are then measured in their new layout.
  const cut = [...box.querySelectorAll('td.number')].filter(overflows)
  if (cut.length === 0) return
  const before = parseFloat(box.style.getPropertyValue('--widest')) || 0
  box.style.setProperty('--widest', `${Math.max(before, ...cut.map((cell) => cell.scrollWidth))}px`)
  box.toggleAttribute('data-crowded', true)
}

// useCrowded gives the box of such a table the attribute data-crowded, and the width that a number needs as --widest.
export function useCrowded(ref: RefObject<HTMLElement | null>) {
  useEffect(() => { if (ref.current) markCrowded(ref.current) })
  useEffect(() => {
    const box = ref.current
    if (!box) return
    let width = box.offsetWidth
    const observer = new ResizeObserver(() => requestAnimationFrame(() => {
      if (box.offsetWidth === width) return
      width = box.offsetWidth
      box.removeAttribute('data-crowded')
      box.style.removeProperty('--widest')
      markCrowded(box)
    }))
    observer.observe(box)
    return () => observer.disconnect()
  }, [])
}
