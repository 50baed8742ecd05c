package rules

import "testing"

func TestSurveyReadsOptionalSyntax(t *testing.T) {
	s := survey{visited: map[string]int64{}}
	if _, err := s.expression(t.Context(), "vector(1) + fill(2) vector(3)"); err != nil {
		t.Error(err)
	}
}
