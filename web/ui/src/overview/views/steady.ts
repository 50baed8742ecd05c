// Keeps a dashboard steady: its controls stay in sight, and its panels keep their height while they load.

import { useEffect, useRef } from 'preact/hooks'

const coveredShareMax = 0.35 // of the window's height

// useSticky pins an element below the page's header, unless the two would cover too much.
// The style --covered tells other sticky parts, and the scrolling to a focused control, where they end.
export function useSticky() {
  const ref = useRef<HTMLDivElement>(null)
  useEffect(() => {
    const element = ref.current!
    const header = document.querySelector<HTMLElement>('.top')!
    const page = document.documentElement.style
    const place = () => {
      const top = getComputedStyle(header).position === 'sticky' ? Math.floor(header.getBoundingClientRect().height) : 0
      const bottom = top + element.offsetHeight
      const fits = bottom <= coveredShareMax * innerHeight
      element.style.top = fits ? `${top}px` : 'auto'
      page.setProperty('--covered', `${fits ? bottom : top}px`)
    }
    const observer = new ResizeObserver(place)
    observer.observe(element)
    addEventListener('resize', place)
    return () => {
      observer.disconnect()
      removeEventListener('resize', place)
      page.removeProperty('--covered')
    }
  }, [])
  return ref
}

// useHeldHeight keeps in the style --held how high a panel was when it last had its answers.
export function useHeldHeight() {
  const ref = useRef<HTMLElement>(null)
  useEffect(() => {
    const element = ref.current!
    const observer = new ResizeObserver(() => {
      if (!element.querySelector('.coming')) element.style.setProperty('--held', `${element.getBoundingClientRect().height}px`)
    })
    observer.observe(element)
    return () => observer.disconnect()
  }, [])
  return ref
}
