package monitors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/operator"
	"github.com/varve-db/varve/internal/sleep"
)

// A watcher lists one kind, and then watches from the list's resource version. It lists again after any error.
// client-go's reflector does the same, but waits up to a minute between attempts, and logs an absent CRD as an error.
const (
	// retryPauses is how many pauses lie between two attempts that fail.
	retryPauses = 10
	// absentAttempts is how often a kind must be unknown before its objects count as deleted. An API server that
	// starts may not know a CRD yet. The objects of a CRD that is really deleted go before it, each with its event.
	absentAttempts = 6
	pageObjects    = 250
	listTimeMax    = time.Minute
	// watchTime is after how long the API server ends a watch. The client waits for listTimeMax longer.
	watchTime     = 5 * time.Minute
	errorBytesMax = 4 << 10
)

// apiError is a Status of the API server.
type apiError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

func (e *apiError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("the API server responds with %d %s: %s", e.Code, http.StatusText(e.Code), e.Message), ": ")
}

func hasCode(err error, code int) bool {
	status, ok := errors.AsType[*apiError](err)
	return ok && status.Code == code
}

// watcher follows the objects of one kind, and puts them into an inbox.
type watcher struct {
	kind    operator.Kind
	cluster Cluster
	options Options
	inbox   *inbox

	client *http.Client
	url    string
	absent int // attempts in a row that found no such kind
}

func (w *watcher) run(ctx context.Context) {
	for {
		err := w.follow(ctx)
		pause := retryPauses * w.options.Pause
		switch {
		case ctx.Err() != nil:
			return
		case hasCode(err, http.StatusNotFound):
			w.report(Absent, "")
			w.absent++
			if w.absent == absentAttempts {
				w.inbox.replace(w.kind, nil)
			}
		case hasCode(err, http.StatusGone): // The resource version has expired.
			pause = w.options.Pause
		default:
			w.absent = 0
			w.report(Failing, err.Error())
		}
		sleep.For(ctx, pause)
	}
}

// report logs only a change of the state.
func (w *watcher) report(state State, reason string) {
	switch {
	case !w.inbox.setState(Watch{w.kind, state, reason}):
	case state == Failing:
		w.options.Log.Error("objects not watched", "kind", w.kind, "err", reason)
	case state == Absent:
		w.options.Log.Info("the cluster has no such CRD yet", "kind", w.kind)
	default:
		w.options.Log.Info("objects watched", "kind", w.kind)
	}
}

// follow returns only with an error.
func (w *watcher) follow(ctx context.Context) error {
	if w.client == nil {
		client, server, err := w.cluster.Connect()
		if err != nil {
			return err
		}
		w.client = client
		w.url = server + "/apis/monitoring.coreos.com/v1/" + strings.ToLower(string(w.kind)) + "s"
	}
	seen, err := w.list(ctx)
	for err == nil {
		seen, err = w.watch(ctx, seen)
		if err == nil && !sleep.For(ctx, w.options.Pause) {
			return ctx.Err()
		}
	}
	return err
}

// list replaces all objects of the kind once it has every page. It returns their resource version.
func (w *watcher) list(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeMax)
	defer cancel()
	var all []*version
	for query := (url.Values{"limit": {strconv.Itoa(pageObjects)}}); ; {
		body, err := w.get(ctx, query)
		if err != nil {
			return "", err
		}
		var page struct {
			Metadata struct{ ResourceVersion, Continue string }
			Items    []version
		}
		if err := errors.Join(json.NewDecoder(body).Decode(&page), body.Close()); err != nil {
			return "", fmt.Errorf("read the list: %w", err)
		}
		if page.Metadata.ResourceVersion == "" { // A proxy's own response must not delete all objects.
			return "", errors.New("the response is no list of Kubernetes")
		}
		for _, item := range page.Items {
			item.Kind = w.kind
			all = append(all, &item)
		}
		if page.Metadata.Continue == "" {
			w.absent = 0
			w.inbox.replace(w.kind, all)
			return page.Metadata.ResourceVersion, nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}

// watch takes the events after a resource version until the stream ends, and returns the version of the last one.
func (w *watcher) watch(ctx context.Context, seen string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, watchTime+listTimeMax)
	defer cancel()
	body, err := w.get(ctx, url.Values{
		"watch": {"true"}, "resourceVersion": {seen}, "allowWatchBookmarks": {"true"},
		"timeoutSeconds": {strconv.Itoa(int(watchTime.Seconds()))},
	})
	if err != nil {
		return "", err
	}
	defer func() { _ = body.Close() }() // It has only been read.
	w.report(Watched, "")
	for events := json.NewDecoder(body); ; {
		var event struct {
			Type   string
			Object struct {
				version
				apiError
			}
		}
		err := events.Decode(&event)
		if _, malformed := errors.AsType[*json.SyntaxError](err); malformed {
			return "", fmt.Errorf("read an event: %w", err)
		}
		if _, mistyped := errors.AsType[*json.UnmarshalTypeError](err); mistyped {
			return "", fmt.Errorf("read an event: %w", err)
		}
		if err != nil { // Load balancers cut idle streams. The next request tells whether the API server is away.
			return seen, nil
		}
		object := &event.Object.version
		object.Kind = w.kind
		switch event.Type {
		case "ERROR":
			return "", &event.Object.apiError
		case "ADDED", "MODIFIED":
			w.inbox.put(object.id(), object)
		case "DELETED": // also if its labels have left the selector
			w.inbox.put(object.id(), nil)
		}
		seen = object.Metadata.ResourceVersion
	}
}

// get returns the body of a successful response, which the caller closes.
func (w *watcher) get(ctx context.Context, query url.Values) (io.ReadCloser, error) {
	if w.options.Selector != "" {
		query.Set("labelSelector", w.options.Selector)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, w.url+"?"+query.Encode(), http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/json")
	response, err := w.client.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // The URL differs from attempt to attempt.
	}
	if err != nil {
		return nil, fmt.Errorf("the API server cannot be reached: %w", err)
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer func() { _ = response.Body.Close() }() // It has only been read.
	status := new(apiError)
	_ = json.NewDecoder(io.LimitReader(response.Body, errorBytesMax)).Decode(status) // A proxy sends no Status.
	status.Code = response.StatusCode
	return nil, status
}
