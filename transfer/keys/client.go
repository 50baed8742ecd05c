package keys

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/trailer"
)

// Client reaches one keyspace of a server.
type Client struct {
	HTTP   *http.Client
	Server string
	Space  string
	// R and W override the quorums of the policy in Get and Scan, and in Put and Delete. 0 does not.
	R, W int
	// Waiting gets the refusal of a request before its first retry. It may be nil.
	Waiting func(error)
	// Warn gets the warnings in the headers of a response, also of a refusal. It may be nil.
	Warn func(string)
}

// Refusal is an answer that is no success.
type Refusal struct {
	Status  int
	Message string
	// RetryAfter is the server's advice in seconds, or 0.
	RetryAfter int
	// Body is the whole answer, which may say what was done before the refusal.
	Body []byte
}

// Error returns the server's words.
func (r *Refusal) Error() string { return fmt.Sprintf("%s (%d)", r.Message, r.Status) }

// refusalBytesMax has room for the report of an import of documents.
const refusalBytesMax = 4 << 20

// Row is a key as listings, exports and imports have it.
type Row struct {
	Key     *string `json:"key,omitempty"`
	Key64   []byte  `json:"key64,omitempty"`
	Value   *string `json:"value,omitempty"`
	Value64 []byte  `json:"value64,omitzero"`
	Size    int64   `json:"size,omitempty"` // of a large value, which the row leaves out
	Collection
	ContentType string `json:"content_type,omitempty"`
	ETag        string `json:"etag,omitempty"`
	Expires     string `json:"expires,omitempty"`
}

// Name returns the key's bytes.
func (r Row) Name() string {
	if r.Key != nil {
		return *r.Key
	}
	return string(r.Key64)
}

// Put says how a value is written. Empty fields are not sent.
type Put struct {
	TTL, ContentType     string
	IfMatch, IfNoneMatch string
}

// Get returns the answer that holds a value. The caller closes its body.
func (c *Client) Get(ctx context.Context, key string) (*http.Response, error) {
	return c.do(ctx, http.MethodGet, c.keyPath(key)+quorum("?r=", c.R), nil, nil)
}

// TagOf returns the entity tag of a response, as the server has sent it.
func TagOf(response *http.Response) string {
	return api.OwnTag(response.Header.Get("ETag"))
}

// Put writes a value of size bytes, or of -1 if that is not known, and returns its tag.
func (c *Client) Put(ctx context.Context, key string, value io.Reader, size int64, how Put) (string, error) {
	response, err := c.do(ctx, http.MethodPut, c.keyPath(key)+quorum("?w=", c.W), value, func(r *http.Request) {
		if r.ContentLength = size; size == 0 {
			r.Body = http.NoBody
		}
		setHeaders(r, "Varve-TTL", how.TTL, "Content-Type", how.ContentType, "If-Match", how.IfMatch, "If-None-Match", how.IfNoneMatch)
	})
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	return TagOf(response), c.confirm(response)
}

// Delete removes a key, if it has the tag or that is empty.
func (c *Client) Delete(ctx context.Context, key, ifMatch string) error {
	path := c.keyPath(key) + quorum("?w=", c.W)
	response, err := c.do(ctx, http.MethodDelete, path, nil, func(r *http.Request) { setHeaders(r, "If-Match", ifMatch) })
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return c.confirm(response)
}

// confirm checks the response to a write that returns nothing. The server sends 201 or 204 then, and a login page 200.
func (c *Client) confirm(response *http.Response) error {
	if response.StatusCode == http.StatusOK {
		return fmt.Errorf("request to %s: %w", c.Server, connect.ErrForeign)
	}
	return nil
}

// Missing is what the pages of a scan have not shown.
type Missing struct {
	// Omitted counts the keys of other types of Redis than strings, and damaged values.
	Omitted int
	// Concurrent counts the values of other sites that the shown ones hide.
	Concurrent int
	// Warning is the server's first one, such as that other regions hold further keys.
	Warning string
	// Caveat is a warning about the server, such as that it reads only one shard.
	Caveat string
	// Stale is how old a page may be, if the server has said so of any.
	Stale string
}

// Scan visits the keys with a prefix, until visit fails.
func (c *Client) Scan(ctx context.Context, prefix string, values bool, visit func(Row) error) (Missing, error) {
	return c.scan(ctx, prefix, "values="+strconv.FormatBool(values), visit)
}

func (c *Client) scan(ctx context.Context, prefix, parameters string, visit func(Row) error) (missing Missing, err error) {
	path := fmt.Sprintf("/kv/v1/%s?limit=1000&%s&prefix=%s", url.PathEscape(c.Space), parameters, url.QueryEscape(prefix))
	path += quorum("&r=", c.R) + "&after="
	for after := ""; ; {
		var page struct {
			Rows []struct {
				Row
				Concurrent int
			}
			Next, Warning string
			Omitted       int
		}
		response, err := c.Open(ctx, path+after)
		if err != nil {
			return missing, err
		}
		if err := errors.Join(json.NewDecoder(response.Body).Decode(&page), response.Body.Close()); err != nil {
			return missing, fmt.Errorf("read the response of %s: %w", c.Server, err)
		}
		missing.Stale = cmp.Or(response.Header.Get("X-Varve-Stale"), missing.Stale)
		if page.Warning == "" {
			missing.Caveat = cmp.Or(missing.Caveat, response.Header.Get("Varve-Warning"))
		}
		missing.Omitted += page.Omitted
		missing.Warning = cmp.Or(missing.Warning, page.Warning)
		for _, row := range page.Rows {
			missing.Concurrent += row.Concurrent
			if err := visit(row.Row); err != nil {
				return missing, err
			}
		}
		if after = page.Next; after == "" {
			return missing, nil
		}
	}
}

// Call sends a request and decodes its JSON into answer, unless that is nil.
// A write without answer must return no content.
func (c *Client) Call(ctx context.Context, method, path string, body io.Reader, answer any) error {
	response, err := c.do(ctx, method, path, body, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if answer == nil && method != http.MethodGet {
		return c.confirm(response)
	}
	if answer == nil {
		_, err = io.Copy(io.Discard, response.Body)
	} else {
		err = json.NewDecoder(response.Body).Decode(answer)
	}
	if err != nil {
		return fmt.Errorf("read the response of %s: %w", c.Server, err)
	}
	return nil
}

// Open is Read for an answer that is streamed. The caller closes its body.
func (c *Client) Open(ctx context.Context, path string) (response *http.Response, err error) {
	err = c.retry(ctx, func() (err error) {
		response, err = c.do(ctx, http.MethodGet, path, nil, func(r *http.Request) { trailer.Ask(r.Header) })
		return err
	})
	if err == nil {
		trailer.Receive(response)
	}
	return response, err
}

// Read is Call for a GET, which it repeats while the server is busy or elects a leader.
func (c *Client) Read(ctx context.Context, path string, answer any) error {
	return c.retry(ctx, func() error { return c.Call(ctx, http.MethodGet, path, nil, answer) })
}

func (c *Client) keyPath(key string) string {
	return "/kv/v1/" + url.PathEscape(c.Space) + "/" + url.PathEscape(key)
}

// quorum returns a parameter with its value, or nothing for 0.
func quorum(parameter string, n int) string {
	if n == 0 {
		return ""
	}
	return parameter + strconv.Itoa(n)
}

func (c *Client) do(ctx context.Context, method, path string, body io.Reader, prepare func(*http.Request)) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, strings.TrimRight(c.Server, "/")+path, body)
	if err != nil {
		return nil, err
	}
	if prepare != nil {
		prepare(request)
	}
	response, err := c.HTTP.Do(request)
	if err != nil {
		return nil, fmt.Errorf("request to %s: %w", c.Server, err)
	}
	if warning := response.Header.Get("Varve-Warning"); warning != "" && c.Warn != nil {
		c.Warn(warning)
	}
	if age := response.Header.Get("X-Varve-Stale"); age != "" && c.Warn != nil {
		c.Warn("the response may be " + age + " old")
	}
	if hidden := response.Header.Get("Varve-Concurrent"); hidden != "" && c.Warn != nil {
		c.Warn("the key has concurrent values; this one hides " + hidden + ": GET " + request.URL.EscapedPath() + "?versions=all has all")
	}
	if response.StatusCode/100 == 2 {
		return response, nil
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(response.Body, refusalBytesMax)) // the status is known either way
	var told struct{ Error string }
	if json.Unmarshal(text, &told) != nil || told.Error == "" {
		told.Error = fmt.Sprintf("%.400s", strings.TrimSpace(string(text)))
	}
	wait, _ := strconv.Atoi(response.Header.Get("Retry-After"))
	return nil, &Refusal{response.StatusCode, told.Error, wait, text}
}

func setHeaders(r *http.Request, pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			r.Header.Set(pairs[i], pairs[i+1])
		}
	}
}
