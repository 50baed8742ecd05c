// What to do about one large metric.

import { counted, visible } from '../../shared/format'
import { Manual } from '../../shared/manuallinks'
import { Card } from '../../shared/parts'
import { formatRoute } from '../../shared/route'
import type { UsageRow } from './usage'

// dropRule writes the name as a regular expression within a string of YAML, which JSON can write.
const dropRule = (metric: string) =>
  `- {source_labels: [__name__], regex: ${JSON.stringify(metric.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&'))}, action: drop}`

// NextSteps takes the label with the most values.
export function NextSteps({ metric, label }: { metric: string; label?: UsageRow }) {
  return (
    <Card title={`How to make ${metric} smaller`}>
      <ul class="steps next-steps">
        <li>If nobody needs it, drop it under <code>metric_relabel_configs</code>. <Manual to="docs/metrics/SCRAPING.md#relabeling-drop-metrics-and-labels" /> has more.
          <pre class="drop-rule">{visible(dropRule(metric))}</pre>
        </li>
        {label && label.values! > 1 && (
          <li>
            Its label <code>{visible(label.name!)}</code> has {counted(label.values!, 'value')}. If sums are enough for old days,
            aggregate that label away and keep the metric for a short time. <Manual to="docs/metrics/COST.md" /> has the steps.
          </li>
        )}
        <li>To free its space now, delete its samples on the page <a href={formatRoute('storage', new URLSearchParams())}>Storage</a>.</li>
      </ul>
    </Card>
  )
}
