package s3client

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// KeySource is a place that may have keys. Errors call it by Name.
type KeySource struct {
	Name     string
	Provider credentials.Provider
}

func defaultKeys() []KeySource {
	return []KeySource{
		{"AWS_ACCESS_KEY_ID", &credentials.EnvAWS{}},
		{"MINIO_ACCESS_KEY", &credentials.EnvMinio{}},
		{"the AWS credentials file", &credentials.FileAWSCredentials{}},
		{"the machine's role", role{&credentials.IAM{}, os.Getenv}},
	}
}

// role obeys AWS_EC2_METADATA_DISABLED, which the library ignores.
type role struct {
	credentials.Provider
	getenv func(string) string
}

// RetrieveWithCredContext implements credentials.Provider.
func (r role) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	// With one of these, the library asks for the role of a pod or a task, and not the instance's metadata service.
	elsewhere := cmp.Or(r.getenv("AWS_WEB_IDENTITY_TOKEN_FILE"),
		r.getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), r.getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
	if elsewhere == "" && strings.EqualFold(r.getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		return credentials.Value{}, errors.New("AWS_EC2_METADATA_DISABLED is set")
	}
	return r.Provider.RetrieveWithCredContext(cc)
}

// refreshPause follows a failed refresh of keys that are still valid, because all requests wait during a refresh.
const refreshPause = 30 * time.Second

// keyChain asks its sources in order. Without keys requests go unsigned, as a public bucket
// allows. Unlike the library's chain, it remembers why there are none.
type keyChain struct {
	sources []KeySource

	mu      sync.Mutex
	current credentials.Provider // nil: no source had keys
	missing string               // why
	last    credentials.Value    // of current
	retry   time.Time            // of a failed refresh
}

// RetrieveWithCredContext implements credentials.Provider.
func (k *keyChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	var reasons []string
	for _, source := range k.sources {
		keys, err := source.Provider.RetrieveWithCredContext(cc)
		switch {
		case err != nil:
			reasons = append(reasons, source.Name+": "+err.Error())
		case keys.AccessKeyID == "" && keys.SecretAccessKey == "":
			reasons = append(reasons, source.Name+": not set")
		case keys.AccessKeyID == "" || keys.SecretAccessKey == "":
			reasons = append(reasons, source.Name+": the key's id or its secret is missing")
		default:
			k.set(source.Provider, keys, "")
			return keys, nil
		}
	}
	if keys, valid := k.keepLast(); valid {
		return keys, nil
	}
	k.set(nil, credentials.Value{}, strings.Join(reasons, "; "))
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

// Retrieve implements credentials.Provider.
func (k *keyChain) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

// IsExpired implements credentials.Provider.
func (k *keyChain) IsExpired() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if now := time.Now(); !k.retry.IsZero() {
		return !now.Before(k.retry) || !now.Before(k.last.Expiration)
	}
	return k.current == nil || k.current.IsExpired()
}

// keepLast follows a failed refresh. A role's keys are refreshed long before they expire.
func (k *keyChain) keepLast() (keys credentials.Value, valid bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.retry = time.Now().Add(refreshPause)
	return k.last, time.Now().Before(k.last.Expiration)
}

func (k *keyChain) set(current credentials.Provider, keys credentials.Value, missing string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.current = current
	k.missing = missing
	k.last, k.retry = keys, time.Time{}
}

// explain adds to the refusal of an unsigned request why there were no keys.
func (k *keyChain) explain(err error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	answer, _ := errors.AsType[minio.ErrorResponse](err)
	if k.missing == "" || answer.StatusCode < http.StatusBadRequest || answer.StatusCode > http.StatusForbidden {
		return err
	}
	return fmt.Errorf("%w (no keys were found, so the request was not signed: %s)", err, k.missing)
}
