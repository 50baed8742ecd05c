// One value as a large number or in a cell: its text, its level and its bar.

import type { Labels } from '../shared/api'
import { about, cell, counted, formatNumber, visible, type Unit } from '../shared/format'
import { mappingFor, wordFor, type Style } from '../shared/view'
import { hasThreshold, levelOf, Marked } from './levels'

// Reading has an age, in seconds, if it is a last value from well before the end of the range.
export interface Reading { labels: Labels; value: number; age?: number }
export interface Column extends Style { index: number; unit: Unit | 'state'; readings: Reading[] }

// wholeOf is 100 % in the unit of a share.
export const wholeOf = (unit: string) => (unit === 'ratio' ? 1 : unit === 'percent' ? 100 : undefined)

export function figureText({ unit, below, decimals }: Column, value: number): string {
  if (unit === 'state') return value > 0 ? 'up' : 'down'
  if (decimals !== undefined) return formatNumber(value, unit, 3, decimals)
  // A share that should be high is rounded down, so that a missed objective never reads as met.
  if (unit === 'ratio' && below !== undefined && value > 0.1) return cell(Math.floor(value * 1e4 + 1e-9) / 1e4, unit)
  // A time that runs out, such as a certificate's, reads best in whole days.
  const days = value / 86400
  if (unit === 'seconds' && below !== undefined && days >= 2 && Number.isFinite(days)) return counted(Math.round(days), 'day')
  // Three digits do for sizes and times, but not for 99.86 % or 50.04 Hz.
  const nearlyAll = value >= 0.99 * (wholeOf(unit) ?? NaN)
  return nearlyAll || /^(short|si:|suffix:)/.test(unit) ? cell(value, unit) : about(value, unit)
}

// barShare says how much of its bar a value fills. A share with a threshold has a bar without asking.
export function barShare(column: Column, value: number): number | undefined {
  const whole = wholeOf(column.unit)
  const wanted = column.bar || (whole && hasThreshold(column))
  const { min = 0, max = whole ?? NaN } = column
  const share = (value - min) / (max - min)
  return wanted && Number.isFinite(share) ? Math.min(1, Math.max(0, share)) : undefined
}

// Figure draws a state as a badge.
export function Figure({ column, value }: { column: Column; value?: number }) {
  const text = wordFor(column.mappings, value) ?? (value === undefined ? '–' : figureText(column, value))
  if (column.unit === 'state' && value !== undefined) return <span class={`condition ${figureText(column, value)}`}>{text}</span>
  const share = barShare(column, value ?? NaN)
  return <Marked level={levelOf(column, value)}>{text}{share !== undefined && <i class="fullness" style={{ '--share': `${100 * share}%` }} />}</Marked>
}

// NoData stands for the number of a panel without series, at its base level.
export const NoData = ({ style }: { style: Style }) => <Marked level={levelOf(style, NaN)}>{wordFor(style.mappings) ?? 'No data'}</Marked>

// LabelFigure shows the value of a label. In the place of a number, it has that number's level unless it is mapped to its own.
export function LabelFigure({ style, text, value }: { style: Style; text: string; value?: number }) {
  const level = mappingFor(style.mappings, text)?.level ?? levelOf(style, value ?? text)
  return <Marked level={level}>{wordFor(style.mappings, text) ?? visible(text)}</Marked>
}
