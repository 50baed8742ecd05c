// The three levels of a value: normal, warning and bad.

import type { ComponentChildren } from 'preact'
import { mappingFor, type Level, type Style } from '../shared/view'
import './levels.css'

// levelOf lets a mapping overrule the thresholds. The value of a label has only mappings.
// As in Grafana, NaN has the base level, which is that of a first threshold without a bound. So has an empty cell that is mapped to a word.
export function levelOf(style: Style, value?: number | string): Level {
  const mapping = mappingFor(style.mappings, value)
  if (mapping?.level || typeof value === 'string') return mapping?.level ?? 'normal'
  if (value === undefined && !mapping) return 'normal'
  if (value === undefined || Number.isNaN(value)) return style.steps?.find((step) => step.from === undefined)?.level ?? 'normal'
  if (value > (style.above ?? Infinity) || value < (style.below ?? -Infinity)) return 'bad'
  return style.steps?.findLast((step) => value >= (step.from ?? -Infinity))?.level ?? 'normal'
}

export const hasThreshold = (style: Style) => (style.above ?? style.below) !== undefined || !!style.steps?.length

// Marked puts the sign of a level before a value.
export function Marked({ level, children }: { level: Level; children: ComponentChildren }) {
  if (level === 'normal') return <>{children}</>
  return <strong data-level={level}><i class="level-sign" role="img" aria-label={level} title={level} />{children}</strong>
}
