//go:build e2e

package kubernetes_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
)

// serveDNS resolves the names of Services and pods as the cluster's DNS does.
func (k *kubelet) serveDNS(ctx context.Context) error {
	conn, err := new(net.ListenConfig).ListenPacket(ctx, "udp", hostIP+":53")
	if err != nil {
		return err
	}
	go func() {
		for buf := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(buf[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			q := m.Questions[0]
			m.Response, m.Authoritative, m.RecursionAvailable, m.Additionals = true, true, true, nil
			ips := k.resolve(q.Name.String())
			if len(ips) == 0 {
				m.RCode = dnsmessage.RCodeNameError
			}
			for _, ip := range ips {
				if q.Type == dnsmessage.TypeA {
					m.Answers = append(m.Answers, dnsmessage.Resource{
						Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: netip.MustParseAddr(ip).As4()},
					})
				}
			}
			if response, err := m.Pack(); err == nil {
				_, _ = conn.WriteTo(response, from)
			}
		}
	}()
	return nil
}

// resolve returns the addresses of [POD.]SERVICE.NAMESPACE.svc[.cluster.local].
func (k *kubelet) resolve(name string) (ips []string) {
	name, ok := strings.CutSuffix(strings.TrimSuffix(name, "cluster.local."), ".svc.")
	labels := strings.Split(name, ".")
	if !ok || len(labels) < 2 || len(labels) > 3 {
		return nil
	}
	namespace := labels[len(labels)-1]
	service, ok := k.object(namespace, "services", labels[len(labels)-2])
	if !ok {
		return nil
	}
	if service.Spec.ClusterIP != "None" {
		return []string{proxyIP(service)}
	}
	for _, p := range k.find(namespace, service.Spec.Selector) {
		named := len(labels) == 2 || p.Spec.Hostname == labels[0] && p.Spec.Subdomain == labels[1]
		if named && (service.Spec.PublishNotReadyAddresses || p.serving()) {
			ips = append(ips, p.ip)
		}
	}
	return ips
}

// proxyIP returns the loopback address at which the tests reach a Service.
func proxyIP(service object) string { return "127" + strings.TrimPrefix(service.Spec.ClusterIP, "10") }

// serveService forwards connections to a Service's ready pods, in place of a load balancer.
func (k *kubelet) serveService(ctx context.Context, service object) {
	port := service.Spec.Ports[0]
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(proxyIP(service), strconv.Itoa(port.Port)))
	if err == nil && service.Spec.Type == "LoadBalancer" {
		status := fields{"loadBalancer": fields{"ingress": []fields{{"hostname": "balancer.test"}}}}
		err = k.api.call(ctx, http.MethodPatch, service.Metadata.path("services")+"/status", fields{"status": status}, nil)
	}
	for n := 0; err == nil; n++ {
		var client net.Conn
		if client, err = ln.Accept(); err != nil {
			break
		}
		var backends []string
		for _, p := range k.find(service.Metadata.Namespace, service.Spec.Selector) {
			if p.serving() {
				backends = append(backends, p.address(p.Spec.Containers[0].port(port.TargetPort)))
			}
		}
		if len(backends) == 0 {
			_ = client.Close()
			continue
		}
		go forward(client, backends[n%len(backends)])
	}
	k.log.Error("cannot serve Service", "service", service.Metadata.Name, "err", err)
}

func forward(client net.Conn, backend string) {
	defer func() { _ = client.Close() }()
	server, err := net.Dial("tcp", backend)
	if err != nil {
		return
	}
	go func() { _, _ = io.Copy(server, client); _ = server.Close() }()
	_, _ = io.Copy(client, server)
}
