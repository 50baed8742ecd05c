package main

import (
	"fmt"
	"maps"

	core "k8s.io/api/core/v1"
	slice "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

var namespaces = []string{"shop", "bank", "monitoring"}

// cluster has the objects of a small cluster by their resource, such as "pods".
type cluster map[string][]metav1.Object

// workload is some pods and their Service.
type workload struct {
	name       string
	labels     map[string]string
	containers []core.Container
	// ports are the Service's, with the numbers that they have in the pods.
	ports  map[int32]string
	phases []core.PodPhase
}

func container(name string, ports ...core.ContainerPort) core.Container {
	return core.Container{Name: name, Image: name + ":1", Ports: ports}
}

func port(name string, number int32) core.ContainerPort {
	return core.ContainerPort{Name: name, ContainerPort: number, Protocol: core.ProtocolTCP}
}

var workloads = []workload{
	{
		name: "web", labels: map[string]string{"app": "web", "app.kubernetes.io/name": "storefront", "tier": "front", "team": "a"},
		containers: []core.Container{
			container("web", port("http", 8080), port("metrics", 9090)),
			container("proxy", port("http-envoy-prom", 15090)),
		},
		ports:  map[int32]string{8080: "http", 9090: "metrics"},
		phases: []core.PodPhase{core.PodRunning, core.PodPending},
	},
	{
		name: "db", labels: map[string]string{"app": "db", "tier": "back", "headless": "", "job": "database"},
		// The pods do not declare the exporter's port.
		containers: []core.Container{container("db", port("sql", 5432)), container("exporter")},
		ports:      map[int32]string{5432: "sql", 9187: "metrics"},
		phases:     []core.PodPhase{core.PodRunning},
	},
	{
		name: "batch", labels: map[string]string{"app": "batch", "team": "b"},
		containers: []core.Container{container("batch", port("", 9090))},
		ports:      map[int32]string{9090: ""},
		phases:     []core.PodPhase{core.PodRunning, core.PodSucceeded, core.PodFailed},
	},
	{name: "idle", labels: map[string]string{"app": "idle"}},
}

func newCluster() cluster {
	c := cluster{}
	c.add("nodes", &core.Node{ObjectMeta: metav1.ObjectMeta{Name: "node-1", Labels: map[string]string{"zone": "east"}}})
	for _, namespace := range namespaces[:2] {
		for _, w := range workloads {
			var addresses []core.EndpointAddress
			for i, phase := range w.phases {
				addresses = append(addresses, c.addPod(namespace, fmt.Sprintf("%s-%d", w.name, i), w, phase))
			}
			c.addService(namespace, w, addresses)
		}
	}
	// The Operator keeps such a Service for the kubelets.
	kubelet := workload{name: "kubelet", labels: map[string]string{"app": "kubelet"}, ports: map[int32]string{10250: "metrics"}}
	node := core.EndpointAddress{IP: "192.0.2.1", TargetRef: &core.ObjectReference{Kind: "Node", Name: "node-1"}}
	c.addService("monitoring", kubelet, []core.EndpointAddress{node})
	return c
}

func (c cluster) add(resource string, object metav1.Object) {
	c[resource] = append(c[resource], object)
}

func (c cluster) addPod(namespace, name string, w workload, phase core.PodPhase) core.EndpointAddress {
	pod := &core.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: namespace, Name: name, Labels: w.labels,
			Annotations: map[string]string{"prometheus.io/port": "15020", "prometheus.io/path": "/stats"},
		},
		Spec:   core.PodSpec{NodeName: "node-1", Containers: w.containers},
		Status: core.PodStatus{Phase: phase, PodIP: fmt.Sprintf("198.51.100.%d", len(c["pods"])+1), HostIP: "192.0.2.1"},
	}
	c.add("pods", pod)
	reference := &core.ObjectReference{Kind: "Pod", Namespace: namespace, Name: name}
	return core.EndpointAddress{IP: pod.Status.PodIP, Hostname: name, NodeName: &pod.Spec.NodeName, TargetRef: reference}
}

// addService adds a Service, with its Endpoints and the EndpointSlice that says the same. Only the first address is ready.
func (c cluster) addService(namespace string, w workload, addresses []core.EndpointAddress) {
	meta := metav1.ObjectMeta{Namespace: namespace, Name: w.name, Labels: w.labels}
	c.add("services", &core.Service{ObjectMeta: meta})
	old := &core.Endpoints{ObjectMeta: meta}
	modern := &slice.EndpointSlice{ObjectMeta: meta, AddressType: slice.AddressTypeIPv4}
	modern.Name += "-x7k2p"
	modern.Labels = maps.Clone(w.labels)
	modern.Labels[slice.LabelServiceName] = w.name
	c.add("endpoints", old)
	c.add("endpointslices", modern)
	if len(addresses) == 0 {
		return
	}
	subset := core.EndpointSubset{Addresses: addresses[:1], NotReadyAddresses: addresses[1:]}
	for number, name := range w.ports {
		subset.Ports = append(subset.Ports, core.EndpointPort{Name: name, Port: number, Protocol: core.ProtocolTCP})
		modern.Ports = append(modern.Ports, slice.EndpointPort{Name: &name, Port: &number, Protocol: new(core.ProtocolTCP)})
	}
	old.Subsets = append(old.Subsets, subset)
	for i, a := range addresses {
		modern.Endpoints = append(modern.Endpoints, slice.Endpoint{
			Addresses: []string{a.IP}, Hostname: &a.Hostname, NodeName: a.NodeName, TargetRef: a.TargetRef,
			Conditions: slice.EndpointConditions{Ready: new(i == 0)},
		})
	}
}
