package alertmanager

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/alertmanager/alert"
	"github.com/prometheus/alertmanager/config/receiver"
	"github.com/prometheus/alertmanager/nflog"
	"github.com/prometheus/alertmanager/notify"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/notify/delivery"
	"github.com/varve-db/varve/series"
)

// testsMax bounds the test notifications under way. Others wait.
const testsMax = 64

// Test implements delivery.Embedded. It passes by routes, silences and the log, and does not retry.
// A success ends the integration's failure. A failed test begins none: a template may need other labels.
func (s *Service) Test(ctx context.Context, name string) (delivery.Receiver, error) {
	t, err := s.tenant(series.DefaultTenant)
	if err != nil {
		return delivery.Receiver{}, err
	}
	routing := t.pipeline.Load().routing
	integrations, err := routing.integrations(name, s.options)
	if err != nil {
		return delivery.Receiver{}, err
	}
	result := delivery.Receiver{Name: name, Integrations: make([]delivery.Integration, len(integrations))}
	var sending sync.WaitGroup
	for n, i := range integrations {
		sending.Go(func() {
			// Slack's sender delivers an empty text in place of a template that fails.
			err := routing.templateError(name, i.String())
			if err == nil {
				err = s.sendTest(ctx, name, &i)
			}
			result.Integrations[n].Name = i.String()
			result.Integrations[n].Record(delivery.Reason(err), 0)
			if err != nil {
				s.options.Log.Warn("test notification failed", "receiver", name, "integration", i.String(), "err", err)
				return
			}
			s.options.Log.Info("test notification delivered", "receiver", name, "integration", i.String())
			for _, t := range s.tenants() {
				t.alerts.clearFailure(integrationID{name, i.String()})
			}
		})
	}
	sending.Wait()
	return result, nil
}

// integrations returns those of a receiver, also if no route names it yet.
func (r *routing) integrations(name string, o Options) ([]notify.Integration, error) {
	if list, routed := r.receivers[name]; routed {
		return list, nil
	}
	var names []string
	for _, named := range r.file.Receivers {
		if named.Name != name {
			names = append(names, named.Name)
			continue
		}
		once := append(slices.Clone(o.HTTP), commonconfig.WithKeepAlivesDisabled())
		list, err := receiver.BuildReceiverIntegrations(withFittedMessages(named), r.templates, o.Log, once...)
		if err != nil {
			o.Log.Warn("test notification failed", "receiver", name, "err", err)
			return nil, fmt.Errorf("set up the receiver %q: %s", name, delivery.Reason(err))
		}
		return list, nil
	}
	return nil, fmt.Errorf("%w: %.100q is none of %s", delivery.ErrNoReceiver, name, strings.Join(names, ", "))
}

// sendTest returns when ctx ends, although the integration for email goes on until its connection does.
func (s *Service) sendTest(ctx context.Context, name string, i *notify.Integration) error {
	if !sleep.Lock(ctx, s.testing) {
		return errBusy
	}
	now := time.Now()
	a := alert.New(model.Alert{
		Labels:      model.LabelSet{model.AlertNameLabel: "VarveTestNotification", "severity": "info"},
		Annotations: model.LabelSet{"summary": "This is a test notification from Varve. No action is needed."},
		StartsAt:    now,
	}, now, false)
	ctx = notify.WithGroupKey(ctx, fmt.Sprint("test:", now.UnixNano())) // Receivers merge notifications with one key.
	ctx = notify.WithGroupLabels(ctx, model.LabelSet{model.AlertNameLabel: a.Labels[model.AlertNameLabel]})
	ctx = notify.WithReceiverName(notify.WithNow(ctx, now), name)
	ctx = notify.WithNotificationReason(ctx, notify.ReasonFirstNotification)
	ctx = notify.WithNflogStore(ctx, nflog.NewStore(nil))
	ended := make(chan error, 1)
	go func() {
		defer func() { <-s.testing }()
		ended <- i.Notify(ctx, a).Err()
	}()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
