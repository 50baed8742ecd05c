package s3client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/varve-db/varve/internal/bubble"
)

func TestUploadsAskForEncryption(t *testing.T) {
	const arn = "arn:aws:kms:eu-west-1:111122223333:key/a"
	for setting, demanded := range map[string]string{"": "AES256", "AES256": "AES256", "aws:kms": "aws:kms", arn: "aws:kms" + arn} {
		c := serve(t, Options{Region: "r", Encryption: setting}, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			got := r.Header.Get("X-Amz-Server-Side-Encryption") + r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
			switch begins := !r.URL.Query().Has("uploadId"); {
			case begins && got != demanded:
				refuse(w, http.StatusForbidden, "AccessDenied", "")
			case !begins && got != "":
				refuse(w, http.StatusBadRequest, "InvalidArgument", "")
			case r.Method == http.MethodPost:
				fmt.Fprint(w, "<Result><Bucket>bucket</Bucket><UploadId>1</UploadId></Result>")
			}
		})
		for _, size := range []int{10, 100} {
			err := c.Upload(t.Context(), "bucket", "name", Content{Body: strings.NewReader(strings.Repeat("x", size)), PartBytes: 64})
			if (err != nil) != (setting == "") {
				t.Errorf("%q, %d bytes: %v", setting, size, err)
			}
		}
	}
}

func TestANamedEndpointIsKept(t *testing.T) {
	const plain, dual, private = "s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com", "bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com"
	noNetwork := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	for endpoint, want := range map[string]string{"": dual, plain: plain, dual: dual, private: private} {
		var got string
		c, err := New(Options{
			Endpoint: endpoint, Region: "eu-west-1", PathStyle: true, Attempts: 1, Keys: goodKeys(),
			Dial: noNetwork, Sent: func(r *http.Request) { got = r.URL.Host },
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := put(t, c); !errors.Is(err, net.ErrClosed) || got != want {
			t.Errorf("%q became %q: %v", endpoint, got, err)
		}
	}
}

func TestExpiryReadsGooglesHeader(t *testing.T) {
	want := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	for _, layout := range []string{http.TimeFormat, time.RFC3339} {
		c := serve(t, Options{Region: "r"}, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Goog-Expiration", want.Format(layout))
			http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader("content"))
		})
		if got, err := c.Expiry(t.Context(), "bucket", "name"); err != nil || !got.Equal(want) {
			t.Errorf("%s: %v, %v", layout, got, err)
		}
	}
}

// hourlyKeys are those of a role. They need no network.
type hourlyKeys struct {
	provider
	expiry credentials.Expiry
}

func (h *hourlyKeys) IsExpired() bool { return h.expiry.IsExpired() }

func (h *hourlyKeys) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	keys, err := h.provider.RetrieveWithCredContext(cc)
	if err == nil {
		keys.Expiration = time.Now().Add(time.Hour)
		h.expiry.SetExpiration(keys.Expiration, credentials.DefaultExpiryWindow)
	}
	return keys, err
}

func TestAFailedRefreshKeepsValidKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		source := &hourlyKeys{provider: provider{id: "first", secret: "secret"}}
		chain := credentials.New(&keyChain{sources: []KeySource{{"role", source}}})
		want := func(after time.Duration, id string, asked int64) {
			t.Helper()
			time.Sleep(after)
			if keys, err := chain.GetWithContext(nil); err != nil || keys.AccessKeyID != id || source.asked.Load() != asked {
				t.Fatalf("the key is %q after %d requests: %v", keys.AccessKeyID, source.asked.Load(), err)
			}
		}
		want(0, "first", 1)
		source.id, source.err = "second", errors.New("throttled")
		want(50*time.Minute, "first", 2)
		want(time.Second, "first", 2)
		source.err = nil
		want(refreshPause, "second", 3)
		source.err = errors.New("throttled")
		want(time.Hour-time.Second, "second", 4)
		want(time.Second, "", 5)
	})
}

func TestTheMetadataServiceCanBeDisabled(t *testing.T) {
	for _, c := range []struct {
		disabled, other string
		asked           int64
	}{
		{"", "", 1}, {"false", "", 1}, {"True", "", 0}, {"true", "AWS_WEB_IDENTITY_TOKEN_FILE", 1},
		{"true", "AWS_CONTAINER_CREDENTIALS_FULL_URI", 1}, {"true", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", 1},
	} {
		source, environment := new(provider), map[string]string{"AWS_EC2_METADATA_DISABLED": c.disabled, c.other: "set"}
		_, err := role{source, func(name string) string { return environment[name] }}.RetrieveWithCredContext(nil)
		if source.asked.Load() != c.asked || (err == nil) != (c.asked == 1) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestPausesHaveJitter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, pauses := &Client{options: Options{Pause: time.Second}}, map[time.Duration]bool{}
		for range 100 {
			began := time.Now()
			c.pause(t.Context(), 1)
			pause := time.Since(began)
			pauses[pause] = true
			if (pause - time.Second).Abs() > time.Second/5 {
				t.Errorf("a pause of %s", pause)
			}
		}
		if len(pauses) == 1 {
			t.Error("all pauses are equal")
		}
	})
}
