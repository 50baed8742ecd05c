// The colours of series, by their place or as their author chose.

const palette = [
  '#0891b2', '#f59e0b', '#8b5cf6', '#10b981', '#ef4444', '#3b82f6', '#ec4899', '#84cc16', '#f97316', '#14b8a6',
  '#a855f7', '#eab308', '#06b6d4', '#f43f5e', '#22c55e', '#6366f1', '#d946ef', '#65a30d', '#fb923c', '#0ea5e9',
]

// After the palette come its darker and its lighter shades, so that sixty series differ:
// first those that stand out from the ground.
const shades = { light: [[0, 0], [0, 0.38], [255, 0.42]], dark: [[0, 0], [255, 0.42], [0, 0.38]] }

export function colour(i: number, dark: boolean): string {
  const [towards, share] = shades[dark ? 'dark' : 'light'][Math.floor(i / palette.length) % 3]
  return mixed(palette[i % palette.length], towards, share)
}

const channels = (hex: string) => hex.slice(1).match(/../g)!.map((h) => parseInt(h, 16))

const mixed = (hex: string, towards: number, share: number) =>
  '#' + channels(hex).map((c) => Math.round(c + (towards - c) * share).toString(16).padStart(2, '0')).join('')

const distanceMin = 60 // between the channels of two colours that a reader tells apart

// apartFromChosen gives a line an unused hue if its own looks like a chosen colour. The other lines keep theirs,
// so that a series has one colour in all graphs.
export function apartFromChosen<T extends { hue: number; colour?: string }>(lines: T[]): T[] {
  const chosen = [...new Set(lines.flatMap((line) => line.colour ?? []))].map(channels)
  const taken = palette.map(channels).map((own) => chosen.some((other) => Math.hypot(...own.map((c, i) => c - other[i])) < distanceMin))
  if (taken.every(Boolean)) return lines
  const clashes = (hue: number) => taken[hue % palette.length]
  const plainHues = new Set(lines.filter((line) => !line.colour).map((line) => line.hue))
  const moved = new Map<number, number>()
  let next = 0
  for (const hue of [...plainHues].filter(clashes)) {
    while (clashes(next) || plainHues.has(next)) next++
    moved.set(hue, next++)
  }
  return lines.map((line) => ({ ...line, hue: moved.get(line.hue) ?? line.hue }))
}

const brightnessMin = 95 // of 255, on a dark ground
const brightnessMax = 180 // on a light one

// lineColour keeps a chosen colour visible in both themes, since its author looked at one.
export function lineColour(line: { hue: number; colour?: string }, dark: boolean): string {
  if (!line.colour) return colour(line.hue, dark)
  const [red, green, blue] = channels(line.colour)
  const brightness = 0.3 * red + 0.59 * green + 0.11 * blue
  if (dark && brightness < brightnessMin) return mixed(line.colour, 255, (brightnessMin - brightness) / (255 - brightness))
  if (!dark && brightness > brightnessMax) return mixed(line.colour, 0, 1 - brightnessMax / brightness)
  return line.colour
}
