package views

import "errors"

// The refusals of a Store.
var (
	ErrInvalid  = errors.New("the dashboard is invalid")
	ErrNotFound = errors.New("there is no such dashboard")
	ErrVersion  = errors.New("the dashboard has another version")
	ErrTaken    = errors.New("a dashboard with this name exists")
	ErrTooMany  = errors.New("too many dashboards")
)
