package notify

import (
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"
)

// ModelAlerts converts alerts for the embedded Alertmanager.
func ModelAlerts(alerts []*notifier.Alert) []model.Alert {
	list := make([]model.Alert, len(alerts))
	for i, a := range alerts {
		list[i] = model.Alert{
			Labels: modelLabels(a.Labels), Annotations: modelLabels(a.Annotations),
			StartsAt: a.StartsAt, EndsAt: a.EndsAt, GeneratorURL: a.GeneratorURL,
		}
	}
	return list
}

// modelLabels replaces invalid UTF-8, as the JSON for an outside Alertmanager does. A
// template that cuts a text may leave some.
func modelLabels(from labels.Labels) model.LabelSet {
	set := make(model.LabelSet, from.Len())
	from.Range(func(l labels.Label) {
		set[model.LabelName(l.Name)] = model.LabelValue(strings.ToValidUTF8(l.Value, "\uFFFD"))
	})
	return set
}
