package operator

import "fmt"

// Refusal says why an object is not applied.
type Refusal struct {
	// Field is a path such as spec.endpoints[0].basicAuth. It is empty if the object as a whole is at fault.
	Field string
	// Reason continues the sentence that Field begins.
	Reason string
}

// Error returns a sentence for the object's author.
func (r *Refusal) Error() string {
	if r.Field == "" {
		return "the object " + r.Reason
	}
	return quote(r.Field) + " " + r.Reason
}

func refuse(field, format string, args ...any) error {
	return &Refusal{Field: field, Reason: fmt.Sprintf(format, args...)}
}

// quotedRunesMax keeps a sentence short whatever an object holds. Kubernetes's longest label key has 317 characters.
const quotedRunesMax = 320

// quote marks a name or a value in a sentence.
func quote(text string) string { return fmt.Sprintf("`%.*s`", quotedRunesMax, text) }

// item returns the path of a list's entry.
func item(path string, i int) string { return fmt.Sprintf("%s[%d]", path, i) }
