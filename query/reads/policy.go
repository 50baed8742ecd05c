package reads

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const policyHead = `# Nobody has read the metrics below in %s. This policy keeps them for two days.
#
# - It REMOVES THEIR STORED HISTORY, windows included, once retention.grace has passed.
#   Run varve retention --dry-run --config.file=FILE first.
# - Put it behind your policies with match, and before the others: the first match counts.
# - Disk space returns early only if a tenth of a day's series have expired. Queries
#   beyond two days get slower.
# - A rarer reader, such as a quarterly report, was not seen. Delete the lines of its metrics.
# - Each region knows only its own reads. A standby region must use the active one's policy.
`

// One expression costs a query less than a selector for each metric. YAML joins lines that end in a backslash.
const policyBody = `retention:
  policies:
    - tenant: %q
      keep: 2d
      match: "{__name__!='', __name__=~\"\
%s        \"}"
`

// Advise sets Policy, unless Obstacles or Missed forbid it.
func (r *Report) Advise(acceptMissed bool) {
	var lines []string
	for _, m := range r.Metrics {
		if m.Unread && m.Spared == "" {
			lines = append(lines, "        |"+escape(escape(regexp.QuoteMeta(m.Name)))+"\\\n")
		}
	}
	if len(lines) == 0 && len(r.Obstacles) == 0 {
		r.Obstacles = append(r.Obstacles, "each metric was read, is new or is built in")
	}
	slices.Sort(r.Obstacles)
	r.Obstacles = slices.Compact(r.Obstacles)
	if len(r.Obstacles) > 0 || len(r.Missed) > 0 && !acceptMissed {
		return
	}
	r.Policy = fmt.Sprintf(policyHead, r.Since)
	for _, text := range r.Missed {
		r.Policy += "# - You have accepted that reads may be missing: " + text + ".\n"
	}
	for _, text := range r.Ignored {
		r.Policy += "# - You have ignored the reads of " + text + ".\n"
	}
	slices.Sort(lines)
	r.Policy += fmt.Sprintf(policyBody, r.Tenant, strings.Join(lines, ""))
}

// escape returns a text as it stands between double quotes, in PromQL and in YAML.
func escape(text string) string {
	quoted := strconv.QuoteToASCII(text)
	return quoted[1 : len(quoted)-1]
}
