package s3client

import (
	"errors"
	"regexp"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

var keyARN = regexp.MustCompile(`^arn:[a-z-]+:kms:[[:graph:]]+$`)

// CheckEncryption refuses what Options.Encryption cannot be.
func CheckEncryption(text string) error {
	_, err := parseEncryption(text)
	return err
}

func parseEncryption(text string) (encrypt.ServerSide, error) {
	switch {
	case text == "":
		return nil, nil
	case text == "AES256":
		return encrypt.NewSSE(), nil
	case text == "aws:kms":
		return encrypt.NewSSEKMS("", nil)
	case keyARN.MatchString(text):
		return encrypt.NewSSEKMS(text, nil)
	}
	return nil, errors.New("use AES256, aws:kms, or the ARN of a KMS key")
}
