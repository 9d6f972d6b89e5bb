# Deploys one process with its own certificate and persistent volume, using kubectl. The other
# Kubernetes modules build on this one.

terraform {
  required_version = ">= 1.11"
}

locals {
  labels   = { "app.kubernetes.io/name" = "parley", "app.kubernetes.io/component" = var.role, "parley/process" = var.name, "parley/group" = var.group }
  selector = { "parley/process" = var.name }
  about    = { name = var.name, labels = local.labels }
  admin    = 9400 # must match the admin port in /etc/parley/ROLE.yaml
  command  = var.role == "etcd" ? ["etcd", "--config-file"] : ["parley", var.role, "--config"]
  probe = var.role == "etcd" ? { tcpSocket = { port = var.ports[0].port }, httpGet = null } : {
    tcpSocket = null, httpGet = { path = "/readyz", port = local.admin }
  }

  secret_mounts  = var.secret == "" ? [] : [{ name = "secrets", mountPath = "/etc/parley-secrets" }]
  secret_volumes = var.secret == "" ? [] : [{ name = "secrets", secret = { secretName = var.secret, defaultMode = 288 } }] # 0440

  config_map = { apiVersion = "v1", kind = "ConfigMap", metadata = local.about, data = { "${var.role}.yaml" = var.config } }

  # Publish the DNS name before the pod is ready, because it needs its peers to become ready.
  service = {
    apiVersion = "v1", kind = "Service", metadata = local.about
    spec = {
      clusterIP = "None", publishNotReadyAddresses = true, selector = local.selector
      ports     = [for p in var.ports : { name = p.name, port = p.port, protocol = p.protocol }]
    }
  }

  # The admin port can stop components of the process, so only kubelet probes may reach it.
  network_policy = {
    apiVersion = "networking.k8s.io/v1", kind = "NetworkPolicy", metadata = local.about
    spec = {
      podSelector = { matchLabels = local.selector }, policyTypes = ["Ingress"]
      ingress     = [{ ports = [for p in var.ports : { port = p.port, protocol = p.protocol }] }]
    }
  }

  stateful_set = {
    apiVersion = "apps/v1", kind = "StatefulSet", metadata = local.about
    spec = {
      replicas = 1, serviceName = var.name, selector = { matchLabels = local.selector }
      template = {
        metadata = { labels = local.labels, annotations = { "parley/config" = sha256(var.config) } }
        spec = {
          terminationGracePeriodSeconds = 90 # drain_max plus a margin
          automountServiceAccountToken  = false
          securityContext               = { runAsNonRoot = true, runAsUser = 10001, runAsGroup = 10001, fsGroup = 10001, seccompProfile = { type = "RuntimeDefault" } }
          topologySpreadConstraints = [{
            maxSkew       = 1, topologyKey = "kubernetes.io/hostname", whenUnsatisfiable = "ScheduleAnyway"
            labelSelector = { matchLabels = { "parley/group" = var.group } }
          }]
          containers = [{
            name            = var.role, image = var.image
            command         = concat(local.command, ["/etc/parley/${var.role}.yaml"])
            ports           = [for p in var.ports : { name = p.name, containerPort = p.port, protocol = p.protocol }]
            readinessProbe  = merge({ periodSeconds = 2, failureThreshold = 3 }, { for k, v in local.probe : k => v if v != null })
            resources       = { requests = var.requests }
            securityContext = { allowPrivilegeEscalation = false, readOnlyRootFilesystem = true, capabilities = { drop = ["ALL"] } }
            volumeMounts = concat([
              { name = "config", mountPath = "/etc/parley" },
              { name = "certs", mountPath = "/etc/parley-certs" },
              { name = "data", mountPath = "/var/lib/parley" },
            ], var.tls_secret == "" ? [] : [{ name = "public", mountPath = "/etc/parley-public" }], local.secret_mounts)
          }]
          volumes = concat([
            { name = "config", configMap = { name = var.name } },
            { name = "certs", secret = { secretName = "${var.name}-certs", defaultMode = 288 } }, # 0440
            ], var.tls_secret == "" ? [] : [{
              name   = "public"
              secret = { secretName = var.tls_secret, items = [{ key = "tls.crt", path = "cert.pem" }, { key = "tls.key", path = "key.pem" }] }
          }], local.secret_volumes)
        }
      }
      volumeClaimTemplates = [{
        metadata = { name = "data" }
        spec     = { accessModes = ["ReadWriteOnce"], resources = { requests = { storage = var.storage } } }
      }]
    }
  }

  manifests = join("---\n", concat(
    [yamlencode(local.config_map), yamlencode(local.service), yamlencode(local.network_policy), yamlencode(local.stateful_set)],
    [for o in var.also : yamlencode(merge(o, { metadata = { name = o.metadata.name, labels = local.labels } }))],
  ))
}

resource "terraform_data" "this" {
  input = { NAME = var.name, NAMESPACE = var.namespace, CONTEXT = var.context }

  provisioner "local-exec" {
    when        = destroy
    command     = "sh ${path.module}/delete.sh"
    environment = self.output
  }
}

# Reapply the manifests when they change. Kubernetes then replaces the pod.
resource "terraform_data" "applied" {
  triggers_replace = [local.manifests, terraform_data.this.id]

  provisioner "local-exec" {
    command = "sh ${path.module}/apply.sh"
    environment = {
      NAME   = var.name, NAMESPACE = var.namespace, CONTEXT = var.context, MANIFESTS = local.manifests
      PARLEY = var.parley, ISSUE = var.issue, HOST = var.host, CA = abspath(var.ca), DIR = abspath(var.dir), TOKEN = var.token_file
    }
  }
}

output "manifests" {
  description = "Kubernetes manifests applied with kubectl, excluding Secrets."
  value       = local.manifests
}
