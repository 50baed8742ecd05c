package config

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/retention"
)

// bareSizeMin is the least retention.size that counts without a unit. A smaller number is more likely meant as MB or GB.
const bareSizeMin = 1 << 20

// retentionSizeValue refuses such a number, which would keep almost nothing.
type retentionSizeValue struct{ sizeValue }

func (v retentionSizeValue) Set(s string) error {
	s = strings.TrimSpace(s)
	if n, err := strconv.ParseFloat(s, 64); err == nil && n > 0 && n < bareSizeMin {
		return fmt.Errorf("%s has no unit, and %[1]s bytes would keep almost nothing: write it as %[1]sGB or %[1]sMB", s)
	}
	return v.sizeValue.Set(s)
}

// Slips names the settings that would keep far less than their writer has probably meant. They are in force.
func (c Config) Slips() (all []string) {
	const minutes = ": m means minutes, so write months as days, such as 180d"
	if least := c.Retention.TimeMin; least > 0 && least < time.Hour {
		all = append(all, fmt.Sprintf("retention.min-time is %s, which protects almost nothing%s", model.Duration(least), minutes))
	}
	for i, rule := range c.Common().Policy().Rules {
		if rule.InMinutes {
			all = append(all, fmt.Sprintf("retention policy %d keeps only %s%s", i+1, retention.KeepText(rule.Keep), minutes))
		}
	}
	b := c.Backup
	prunes := b.To != "" && b.Keep > 0
	if every := b.Schedule.Interval(); prunes && every >= time.Minute && every < time.Hour/time.Duration(b.Keep) {
		all = append(all, fmt.Sprintf("backup.schedule=%s and backup.keep=%d keep no backup for an hour%s", b.Schedule, b.Keep, minutes))
	}
	return all
}
