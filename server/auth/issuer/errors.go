package issuer

import "errors"

var (
	// ErrMalformed means that a text is no JWT.
	ErrMalformed = errors.New("the token is no JWT")
	// ErrUnavailable means that the verdict on a token has to wait for its issuer.
	ErrUnavailable = errors.New("the token's issuer cannot be asked now")

	errUnknownKey = errors.New("the token's key is not among those of its issuer")
	errSignature  = errors.New("the token's signature is wrong")
	errExpired    = errors.New("the token has expired")
)
