package collation

import (
	"fmt"

	"golang.org/x/text/collate"
	"golang.org/x/text/language"
)

// AppendKey appends bytes that sort as the text does.
func (c *Collation) AppendKey(dst []byte, text string) []byte {
	if c == nil {
		return append(dst, text...)
	}
	tag := language.Make(fmt.Sprintf("%s-u-kn-%t-ks-level%d", c.locale, c.numeric, min(c.strength, 4)))
	return append(dst, collate.New(tag).KeyFromString(new(collate.Buffer), text)...)
}
