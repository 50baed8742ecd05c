package tenant

import (
	"fmt"
	"slices"
	"strings"
)

// All stands for every tenant that a reader may name, unless a tenant has this name.
const All = "*"

// Separator stands between the names of a read across tenants.
const Separator = "|"

// SeveralMax bounds the tenants of one read.
const SeveralMax = 100

// Split returns the names that Separator divides, sorted and each once.
func Split(text string) ([]string, error) {
	names := strings.Split(text, Separator)
	slices.Sort(names)
	names = slices.Compact(names)
	for _, name := range names {
		if err := CheckName(name); err != nil {
			return nil, err
		}
	}
	return names, CheckCount(len(names))
}

// CheckCount refuses a read of too many tenants.
func CheckCount(n int) error {
	if n > SeveralMax {
		return fmt.Errorf("the request reads %d tenants, the limit is %d: name fewer, with %s between them", n, SeveralMax, Separator)
	}
	return nil
}

// Names returns the names of all tenants, sorted.
func (r *Registry) Names() (names []string) {
	for _, t := range r.List() {
		names = append(names, t.Name)
	}
	slices.Sort(names)
	return names
}
