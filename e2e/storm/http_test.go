//go:build e2e

package storm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
)

var (
	// errRefused marks a write that was surely not done. After any other error it may have been.
	errRefused = errors.New("refused")
	// errWrong marks an answer that no fault excuses.
	errWrong  = errors.New("wrong answer")
	errNotYet = errors.New("not yet")
)

func wrongf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", errWrong, fmt.Sprintf(format, args...))
}

func isWrong(err error) bool { return errors.Is(err, errWrong) }

var web = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32, DisableCompression: true}}

// reply is an HTTP response that was read.
type reply struct {
	status int
	header http.Header
	body   string
}

// send returns any response. It gives up after requestMax, unless ctx has another deadline.
func (n *node) send(ctx context.Context, method, path, body string, headers ...string) (reply, error) {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, requestMax)
		defer cancel()
	}
	request, err := http.NewRequestWithContext(ctx, method, n.URL()+path, strings.NewReader(body))
	if err != nil {
		return reply{}, err
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := web.Do(request)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return reply{}, fmt.Errorf("%w: %w", errRefused, err)
	}
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return reply{}, err
	}
	return reply{response.StatusCode, response.Header, string(text)}, nil
}

// call is send with an error for each status but 2xx. All requests of the storm are valid, so
// a status below 500 is wrong, unless the caller expects it.
func (n *node) call(ctx context.Context, method, path, body string, headers ...string) (reply, error) {
	r, err := n.send(ctx, method, path, body, headers...)
	if err != nil || r.status/100 == 2 {
		return r, err
	}
	text := fmt.Sprintf("%s %.80s: %d %.400s", method, path, r.status, strings.TrimSpace(r.body))
	promises := []string{"nothing was written", "the database is not ready"}
	if strings.HasPrefix(path, "/kv/v1/") {
		promises = append(promises, "no majority of the cluster's nodes can be reached")
	}
	switch {
	case r.status < 500:
		return r, wrongf("%s", text)
	case slices.ContainsFunc(promises, func(p string) bool { return strings.Contains(r.body, p) }):
		return r, fmt.Errorf("%w: %s", errRefused, text)
	}
	return r, errors.New(text)
}

// decode is call for an answer in JSON.
func (n *node) decode(ctx context.Context, method, path, body string, answer any) error {
	r, err := n.call(ctx, method, path, body)
	if err == nil && json.Unmarshal([]byte(r.body), answer) != nil {
		return wrongf("%s %s: %.200s", method, path, r.body)
	}
	return err
}
