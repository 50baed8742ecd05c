package csv

import "strings"

// withoutTextFormulas turns each cell such as ="0123" into "0123", and notes its column.
// Exports write long numbers so, as a spreadsheet would round them.
func (s *splitter) withoutTextFormulas(line []byte) []byte {
	plain := make([]byte, 0, len(line))
	column, cellStart, inQuotes := 0, 0, false
	for i, c := range line {
		beforeQuote := i+1 < len(line) && line[i+1] == '"'
		switch {
		case c == '=' && i == cellStart && beforeQuote:
			s.formulas = append(s.formulas, column)
			continue
		case c == '"':
			inQuotes = !inQuotes
		case c == s.delimiter && !inQuotes:
			column++
			cellStart = i + 1
		}
		plain = append(plain, c)
	}
	return plain
}

// unwrapQuotedFormulas does the same for a formula that a writer of CSV has quoted, as "=""0123""".
// The cells have lost those outer quotes already.
func (s *splitter) unwrapQuotedFormulas(cells []string) {
	for column, cell := range cells {
		rest, opens := strings.CutPrefix(cell, `="`)
		text, closes := strings.CutSuffix(rest, `"`)
		if opens && closes && !strings.Contains(text, `"`) {
			cells[column] = text
			s.formulas = append(s.formulas, column)
		}
	}
}
