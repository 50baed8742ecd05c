package alertmanager

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"

	"github.com/prometheus/alertmanager/dispatch"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/series"
)

// libraryVersion is the version of Alertmanager in go.mod. amtool compares it with its own.
const libraryVersion = "0.35.1"

// hiddenConfig is the configuration as other tenants than the default one see it.
const hiddenConfig = "route:\n  receiver: hidden\nreceivers:\n- name: hidden\n"

// Serve answers a tenant's request to a path below /api/v2/. It returns when the request's
// changes are durable. The caller must bound the body, buffer w, and answer with the error
// if there is one.
func (s *Service) Serve(tenant series.TenantID, w http.ResponseWriter, r *http.Request) error {
	t, err := s.tenant(tenant)
	if err != nil {
		return err
	}
	if err := t.session.confirm(r.Context()); err != nil {
		return err
	}
	if err := checkFilterPatterns(r.URL.Query()); err != nil {
		return writeJSON(w, http.StatusBadRequest, err.Error())
	}
	switch {
	case r.Method != http.MethodGet:
		return t.change(w, r)
	case r.URL.Path == "/api/v2/status":
		return writeJSON(w, http.StatusOK, t.status())
	case r.URL.Path == "/api/v2/receivers" && tenant != series.DefaultTenant:
		return writeJSON(w, http.StatusOK, appendReachable(nil, t.pipeline.Load().route, t.alerts.labels))
	default:
		t.api.Handler.ServeHTTP(w, r)
	}
	return nil
}

// change serves a request that may write.
func (t *tenantState) change(w http.ResponseWriter, r *http.Request) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	if listsNull(body) {
		return writeJSON(w, http.StatusBadRequest, "an alert or a matcher is null: it must be an object")
	}
	if err := checkSilencePatterns(body); err != nil {
		return writeJSON(w, http.StatusBadRequest, err.Error())
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	t.api.Handler.ServeHTTP(w, r)
	if err := t.session.journal.sync(r.Context()); err != nil {
		return fmt.Errorf("%w: %w", ErrUnsaved, err)
	}
	return nil
}

// listsNull reports whether a body has null for an alert or a matcher, on which the library
// panics. The library reports all other mistakes.
func listsNull(body []byte) bool {
	var alerts []*struct{}
	var silence struct{ Matchers []*struct{} }
	return json.Unmarshal(body, &alerts) == nil && slices.Contains(alerts, nil) ||
		json.Unmarshal(body, &silence) == nil && slices.Contains(silence.Matchers, nil)
}

func writeJSON(w http.ResponseWriter, code int, value any) error {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	return json.NewEncoder(w).Encode(value)
}

// status replaces the library's answer, which has no version and shows the whole
// configuration to everybody.
func (t *tenantState) status() any {
	shown := hiddenConfig
	if t.id == series.DefaultTenant {
		shown = t.pipeline.Load().routing.file.String()
	}
	return map[string]any{
		"cluster": map[string]any{"status": "disabled", "peers": []string{}},
		"config":  map[string]string{"original": shown},
		"uptime":  t.session.started.UTC(),
		"versionInfo": map[string]string{
			"version": libraryVersion, "goVersion": runtime.Version(), "revision": "", "branch": "", "buildUser": "", "buildDate": "",
		},
	}
}

type receiverName struct {
	Name string `json:"name"`
}

// appendReachable appends the receivers that alerts with the given labels can reach,
// whatever their other labels are.
func appendReachable(list []receiverName, route *dispatch.Route, labels model.LabelSet) []receiverName {
	for _, matcher := range route.Matchers {
		if value, given := labels[model.LabelName(matcher.Name)]; given && !matcher.Matches(string(value)) {
			return list
		}
	}
	if name := (receiverName{route.RouteOpts.Receiver}); !slices.Contains(list, name) {
		list = append(list, name)
	}
	for _, child := range route.Routes {
		list = appendReachable(list, child, labels)
	}
	return list
}
