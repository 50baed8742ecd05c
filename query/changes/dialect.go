package changes

import "context"

// translated returns what the engine runs for a part of the user's expression. The search's own queries are PromQL.
func (s *search) translated(text string, g grid) (string, error) {
	if s.request.Translate == nil {
		return text, nil
	}
	r := g.request(text)
	err := s.request.Translate(&r)
	return r.Query, err
}

// partLine is line for a part of the user's expression.
func (s *search) partLine(ctx context.Context, text string, g grid) ([]float64, error) {
	text, err := s.translated(text, g)
	if err != nil {
		return nil, err
	}
	return s.line(ctx, text, g)
}

// findingLine is line for a query of a finding.
func (s *search) findingLine(ctx context.Context, f *Finding, text string, g grid) ([]float64, error) {
	if f.Metric == "" {
		return s.partLine(ctx, text, g)
	}
	return s.line(ctx, text, g)
}
