package s3client

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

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
		{"the machine's role", &credentials.IAM{}},
	}
}

// keyChain asks its sources in order. Without keys requests go unsigned, as a public bucket
// allows. Unlike the library's chain, it remembers why there are none.
type keyChain struct {
	sources []KeySource

	mu      sync.Mutex
	current credentials.Provider // nil: no source had keys
	missing string               // why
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
			k.set(source.Provider, "")
			return keys, nil
		}
	}
	k.set(nil, strings.Join(reasons, "; "))
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

// Retrieve implements credentials.Provider.
func (k *keyChain) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

// IsExpired implements credentials.Provider.
func (k *keyChain) IsExpired() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.current == nil || k.current.IsExpired()
}

func (k *keyChain) set(current credentials.Provider, missing string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.current = current
	k.missing = missing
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
