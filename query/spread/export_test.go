package spread

// Views returns those of the present attempt.
func (s *Source) Views() *Views { return s.views }
