package keys

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	eventBytesMax = 1 << 20
	// silenceMax is several of the server's heartbeats.
	silenceMax     = 30 * time.Second
	reconnectPause = time.Second
)

// Watch follows the changes of a keyspace. All fields but Prefix and After have to be set.
type Watch struct {
	Client *Client
	Prefix string
	// After is a position, oldest, or empty for the present. Run moves it on.
	After string
	// Event gets the JSON of each change. Its error ends the watch.
	Event func(data []byte) error
	// Lost gets the reason before each new connection.
	Lost func(error)
}

// Run returns when ctx ends, the first connection fails, or the server cannot resume.
func (w *Watch) Run(ctx context.Context) error {
	for connected := false; ; {
		final, err := w.connect(ctx, &connected)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		refusal, refused := errors.AsType[*Refusal](err)
		if final || !connected || refused && refusal.Status < 500 && !refusal.passes() {
			return err
		}
		w.Lost(err)
		if !sleep.For(ctx, reconnectPause) {
			return ctx.Err()
		}
	}
}

func (w *Watch) connect(ctx context.Context, connected *bool) (final bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(silenceMax, cancel)
	defer silence.Stop()
	path := fmt.Sprintf("/kv/watch/%s?prefix=%s&after=%s", url.PathEscape(w.Client.Space), url.QueryEscape(w.Prefix), url.QueryEscape(w.After))
	response, err := w.Client.do(ctx, http.MethodGet, path, nil, nil)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		return false, fmt.Errorf("request to %s: %w", w.Client.Server, connect.ErrForeign)
	}
	if *connected = true; w.After == "" {
		w.After = response.Header.Get("Varve-Position")
	}
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, eventBytesMax)
	fields := map[string]string{}
	for lines.Scan() {
		silence.Stop()
		if name, value, _ := bytes.Cut(lines.Bytes(), []byte(": ")); len(name) > 0 {
			fields[string(name)] = string(value)
		} else if fields["event"] == "error" { // the next request gets the status
			var told struct{ Error string }
			return false, errors.Join(json.Unmarshal([]byte(fields["data"]), &told), errors.New(told.Error))
		} else if err := w.dispatch(fields); err != nil {
			return true, err
		}
		silence.Reset(silenceMax)
	}
	return false, fmt.Errorf("the stream has ended: %w", cmp.Or(lines.Err(), io.EOF))
}

func (w *Watch) dispatch(fields map[string]string) error {
	defer clear(fields)
	w.After = cmp.Or(fields["id"], w.After)
	if fields["data"] == "" {
		return nil
	}
	return w.Event([]byte(fields["data"]))
}
