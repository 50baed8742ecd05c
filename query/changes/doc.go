// Package changes answers "what changed?": given an expression and a range of time, it finds where the change began,
// and ranks its likely causes: label values, rollouts, and metrics of any job.
//
// A search has five steps.
//  1. The range moves to the onset of the expression's change (onset.go).
//  2. The expression, and then each metric, becomes a view: queries whose series can be added up in any grouping.
//     The expression's jobs come first, then its pods and hosts in other jobs, then the rest of those jobs (jobs.go).
//  3. A view is read into a table, with a row for each series. Only one table is in memory at a time.
//  4. locate descends through the table's labels to the groups of rows that changed while their siblings did not.
//     measure says how far a group left the median of its baseline, or that it ran out (exhaustion.go). Pods that come and go are
//     compared by the labels that outlast them (pods.go), and their replacement is one finding (rollout.go).
//  5. The groups are ranked. The best get a query, which gives their sentence and tells whether they changed a day
//     earlier too. Three become the leads, which count as causes only if the expression has a fault (causes.go).
//     The next best label sets fill the leads of a ratio (alternatives.go).
//
// If the expression names a pod or a workload of Kubernetes, its own reason and rollout lead (workload.go, reasons.go).
// If it names a namespace, the rollout of the pods that changed leads, and the rest of the cluster gives no leads.
//
// ADR 0105 has the reasons for this design.
//
// Above: query/api. Below: query, whose Group runs all queries as one request.
// Concurrency: a search belongs to one goroutine; searches share nothing.
// Invariants: a finding's kind, figures and sentence come from its own query. What was not searched is named in the report.
// Read search.go first, then locate.go and measure.go.
package changes
