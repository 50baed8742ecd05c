// wholePercent writes a share of 1 for a sentence. It says 0 % only of nothing, and 100 % only of all.
export function wholePercent(share: number): string {
  if (share > 0 && share < 0.01) return 'under 1 %'
  if (share > 0.99 && share < 1) return 'over 99 %'
  return `${Math.round(100 * share)} %`
}
