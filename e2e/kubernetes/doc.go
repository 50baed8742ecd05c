// Package kubernetes tests Varve's Helm chart on a real Kubernetes cluster. It also runs the commands that the user
// manual (docs/) gives for operating Varve there.
//
// The tests run only against the kubectl context that you name, and are skipped without one. Each has its own
// namespace, and they run side by side. The cluster needs one node, a default storage class, and the release's image:
//
//	kind create cluster --name varve
//	make release TARGETS=linux/amd64 TAGS=sd_kubernetes
//	kind load image-archive --name varve dist/varve_*_amd64.oci.tar
//	make soak-kubernetes CONTEXT=kind-varve
//
// Read namespace_test.go first. It has the helpers that run the manual's commands.
package kubernetes
