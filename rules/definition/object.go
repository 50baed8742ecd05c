package definition

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/regexlimit"
)

// objectInterval is the Prometheus Operator's default for groups that name none.
const objectInterval = model.Duration(30 * time.Second)

// Object parses the rule file that a PrometheusRule has become. A confined object gets the bounds of stored groups.
// The error is that of the first bad rule.
func (p Parser) Object(source string, file []byte, confined bool) ([]Group, error) {
	if confined {
		p.Patterns = new(regexlimit.Budget)
	}
	groups, errs := p.parse(source, file)
	if len(errs) > 0 {
		// Nobody has seen the file, so its positions would mislead.
		return nil, errors.New(strings.TrimLeft(errs[0].Error(), "0123456789: "))
	}
	shared := 0
	for i := range groups {
		groups[i].Confined = confined
		groups[i].Interval = cmp.Or(groups[i].Interval, objectInterval)
		shared += len(groups[i].Rules) * pairBytes(groups[i].Labels)
	}
	if confined && shared > sharedBytesMax {
		return nil, fmt.Errorf("the labels of its groups use %d bytes in all their rules, more than the %d that are accepted", shared, sharedBytesMax)
	}
	return groups, nil
}

// Bounded reports whether the group's templates and alerts are bounded, because others than the operator may write it.
func (g Group) Bounded() bool { return g.Stored || g.Confined }
