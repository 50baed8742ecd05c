package server

// wantsMonths reports whether month copies may be kept. Under retention.size they would
// either exceed the bound or push samples out.
func (k *keeping) wantsMonths() bool {
	return k.node.Config().Storage.MonthCopies && k.policy().BytesMax == 0
}
