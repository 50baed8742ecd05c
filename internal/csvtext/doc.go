// Package csvtext keeps spreadsheets from running the text of a CSV file as a formula.
// Exports mark such text with an apostrophe, and imports take the mark off.
//
// Above: the writers and readers of CSV. Below: nothing. The functions keep no state.
// Invariant: Unmark returns the text that Mark was given.
package csvtext
