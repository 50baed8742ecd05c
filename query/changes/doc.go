// Package changes answers "what changed?": given an expression and a range of time, it ranks the label values that
// explain the expression's change, and the other metrics of its job that differ most from the time before.
//
// A search has four steps.
//  1. The expression, and then each metric, becomes a view: queries whose series can be added up in any grouping.
//  2. A view is read into a table, with a row for each series. Only one table is in memory at a time.
//  3. locate descends through the table's labels to the groups of rows that changed while their siblings did not.
//     measure says how far a group left the level, trend and noise of its baseline.
//  4. The groups are ranked. The best get a query, which gives their figures and tells whether they changed a day earlier too.
//
// Above: query/api. Below: query, whose Group runs all queries as one request.
// Concurrency: a search belongs to one goroutine; searches share nothing.
// Invariants: a finding's figures come from its own query. What was not searched is named in the report.
// Read search.go first, then locate.go and measure.go.
package changes
