package views

import "errors"

// The refusals of a Store.
var (
	ErrInvalid  = errors.New("the view is invalid")
	ErrNotFound = errors.New("there is no such view")
	ErrVersion  = errors.New("the view has another version")
	ErrTaken    = errors.New("a view with this name exists")
	ErrTooMany  = errors.New("too many views")
)
