// Package kubernetes tests the Helm chart, the Kubernetes Terraform modules and the Dockerfile's build
// commands.
//
// The tests run a real kube-apiserver and kube-controller-manager in private network, mount and PID
// namespaces, so they need root. A minimal kubelet in the test process runs each container's command
// with the pod's own IP address, root directory, volumes and user, and serves the cluster's DNS. It
// does not schedule by zone, enforce network policies or resource limits, or pull images.
package kubernetes
