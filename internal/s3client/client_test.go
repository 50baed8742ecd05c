package s3client

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/varve-db/varve/internal/bubble"
)

// provider has keys, or an error. No test may use the default chain: it asks a cloud.
type provider struct {
	id, secret string
	err        error
	asked      atomic.Int64
}

func (p *provider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	p.asked.Add(1)
	return credentials.Value{AccessKeyID: p.id, SecretAccessKey: p.secret, SignerType: credentials.SignatureV4}, p.err
}
func (p *provider) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }
func (p *provider) IsExpired() bool                      { return false }

func goodKeys() []KeySource { return []KeySource{{"test", &provider{id: "key", secret: "secret"}}} }

func serve(t *testing.T, o Options, handle http.HandlerFunc) *Client {
	t.Helper()
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	o.Endpoint = server.Listener.Addr().String()
	o.Insecure = true
	o.Pause = time.Millisecond
	if o.Keys == nil {
		o.Keys = goodKeys()
	}
	c, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func refuse(w http.ResponseWriter, status int, code, more string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message>%s</Error>", code, more)
}

func put(t *testing.T, c *Client) error {
	return c.Upload(t.Context(), "bucket", "name", Content{Body: strings.NewReader("content")})
}

// refusing answers without a network.
type refusing struct {
	status   int
	code     string
	requests int
}

func (f *refusing) RoundTrip(r *http.Request) (*http.Response, error) {
	f.requests++
	w := httptest.NewRecorder()
	refuse(w, f.status, f.code, "")
	response := w.Result()
	response.Request = r
	return response, nil
}

func TestRepeatsWhatTheLibraryRepeats(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var cases []*refusing
		for status := 400; status < 530; status++ {
			cases = append(cases, &refusing{status: status, code: "Other"})
		}
		for _, code := range append([]string{"NoSuchKey", "AccessDenied", "InvalidToken", "NotImplemented"}, transientCodes...) {
			cases = append(cases, &refusing{status: 400, code: code})
		}
		for _, f := range cases {
			library, err := minio.New("127.0.0.1:1", &minio.Options{Creds: credentials.NewStaticV4("key", "secret", ""), Region: "r", MaxRetries: 2, Transport: f})
			if err != nil {
				t.Fatal(err)
			}
			err = library.RemoveObject(t.Context(), "bucket", "name", minio.RemoveObjectOptions{})
			if err == nil || transient(err) != (f.requests > 1) {
				t.Errorf("%d %s: the library sent %d requests; %v", f.status, f.code, f.requests, err)
			}
		}
	})
}

func TestThrottlingIsBridged(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, err := New(Options{Endpoint: "127.0.0.1:1", Keys: goodKeys()})
		if err != nil {
			t.Fatal(err)
		}
		over := time.Now().Add(20 * time.Second)
		err = c.repeat(t.Context(), func() error {
			if time.Now().Before(over) {
				return minio.ErrorResponse{StatusCode: http.StatusServiceUnavailable, Code: "SlowDown"}
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestRegionIsLearnedFromARefusal(t *testing.T) {
	c := serve(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("location"):
			refuse(w, http.StatusForbidden, "AccessDenied", "")
		case !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/"):
			refuse(w, http.StatusBadRequest, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>")
		}
	})
	if err := put(t, c); err != nil {
		t.Error(err)
	}
}

func TestExpiredKeysAreFetchedAgain(t *testing.T) {
	keys := &provider{id: "key", secret: "secret"}
	c := serve(t, Options{Region: "r", Keys: []KeySource{{"test", keys}}}, func(w http.ResponseWriter, _ *http.Request) {
		if keys.asked.Load() == 1 {
			refuse(w, http.StatusBadRequest, "ExpiredToken", "")
		}
	})
	if err := put(t, c); err != nil {
		t.Error(err)
	}
}

func TestMissingKeysAreSaid(t *testing.T) {
	keys := []KeySource{{"variable", &provider{}}, {"file", &provider{err: errors.New("no such profile")}}, {"half", &provider{id: "key"}}}
	handle := func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodDelete {
			refuse(w, http.StatusForbidden, "AccessDenied", "")
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
	c := serve(t, Options{Region: "r", Keys: keys}, handle)
	want := "no keys were found, so the request was not signed: variable: not set; file: no such profile; half: the key's id or its secret is missing"
	if err := put(t, c); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("without keys: %v", err)
	}
	if err := c.Remove(t.Context(), "bucket", "name"); err != nil {
		t.Errorf("what needs no keys: %v", err)
	}
	c = serve(t, Options{Region: "r", Keys: append(keys, goodKeys()...)}, handle)
	if err := put(t, c); err == nil || strings.Contains(err.Error(), "no keys") {
		t.Errorf("with keys from the last source: %v", err)
	}
}

// TestStallsAreEnded has the first response to each request stop half way.
func TestStallsAreEnded(t *testing.T) {
	const content = "0123456789abcdefghij"
	var stall atomic.Bool
	c := serve(t, Options{Region: "r", Timeout: 200 * time.Millisecond, Attempts: 100}, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		whole := httptest.NewRecorder()
		if r.URL.Query().Has("list-type") {
			fmt.Fprint(whole, "<ListBucketResult><Contents><Key>name</Key></Contents></ListBucketResult>")
		} else if r.Method == http.MethodGet {
			http.ServeContent(whole, r, "", time.Unix(1e9, 0), strings.NewReader(content))
		}
		for name, values := range whole.Header() {
			w.Header()[name] = values
		}
		if !stall.Swap(false) {
			w.WriteHeader(whole.Code)
			_, _ = whole.Body.WriteTo(w)
			return
		}
		if r.Method == http.MethodGet {
			_, _ = w.Write(whole.Body.Bytes()[:10])
			_ = http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
	})
	stall.Store(true)
	body, err := c.Download(t.Context(), "bucket", "name", 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	if got, err := io.ReadAll(body); err != nil || !bytes.Equal(got, []byte(content)) {
		t.Errorf("download: %q, %v", got, err)
	}
	stall.Store(true)
	if list, err := c.List(t.Context(), "bucket", ""); err != nil || len(list) != 1 {
		t.Errorf("list: %v, %v", list, err)
	}
	stall.Store(true)
	if err := put(t, c); err != nil {
		t.Errorf("upload: %v", err)
	}
}
