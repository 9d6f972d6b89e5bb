# Describes one process with its own certificate and persistent volume, and deploys it unless the
# caller does so as part of a group. The other Kubernetes modules build on this one.

terraform {
  required_version = ">= 1.11"
}

locals {
  labels   = { "app.kubernetes.io/name" = "parley", "app.kubernetes.io/component" = var.role, "parley/process" = var.name, "parley/group" = var.group }
  selector = { "parley/process" = var.name }
  about    = { name = var.name, labels = local.labels }
  command  = var.role == "etcd" ? ["etcd", "--config-file"] : ["parley", var.role, "--config"]
  metrics  = { name = "metrics", port = 9401, protocol = "TCP" }
  ports    = concat(var.ports, [local.metrics])
  probe = var.role == "etcd" && !can(local.config["listen-metrics-urls"]) ? { tcpSocket = { port = var.ports[0].port }, httpGet = null } : {
    tcpSocket = null, httpGet = { path = var.role == "etcd" ? "/health?exclude=NOSPACE" : "/readyz", port = local.metrics.port }
  }
  # The next member restarts only after this one has worked for 10 s; `kubectl rollout status` ignores minReadySeconds. An edge
  # waits only after its start, because all edges must return at once after an outage of the cells.
  probe_delay = var.role == "edge" ? { initialDelaySeconds = 10 } : { successThreshold = 6 }

  secret_mounts  = var.secret == "" ? [] : [{ name = "secrets", mountPath = "/etc/parley-secrets" }]
  secret_volumes = var.secret == "" ? [] : [{ name = "secrets", secret = { secretName = var.secret, defaultMode = 288 } }] # 0440

  # Older releases would reject these settings in the config. The bootstrap token must not expire, because later applies use it.
  env = concat(
    var.role == "etcd" ? [] : [{ name = "PARLEY_METRICS_LISTEN", value = ":${local.metrics.port}" }],
    var.role == "control" ? [{ name = "PARLEY_BOOTSTRAP_TOKEN_TTL", value = "0s" }] : [],
    [for variable in [local.zone_variable] : variable if var.role != "etcd"],
  )

  # Kubernetes 1.35 and later copy this label from the node to the pod. Without it, the value is empty.
  zone_of_node  = { fieldRef = { fieldPath = "metadata.labels['topology.kubernetes.io/zone']" } }
  zone_variable = { name = "PARLEY_ZONE", value = var.zone, valueFrom = var.zone == null ? local.zone_of_node : null }

  config_map = { apiVersion = "v1", kind = "ConfigMap", metadata = local.about, data = { "${var.role}.yaml" = var.config } }

  # Publish the DNS name before the pod is ready, because it needs its peers to become ready.
  service = {
    apiVersion = "v1", kind = "Service", metadata = local.about
    spec = {
      clusterIP = "None", publishNotReadyAddresses = true, selector = local.selector
      ports     = [for p in var.ports : { name = p.name, port = p.port, protocol = p.protocol }]
    }
  }

  # The metrics port is read-only. The admin port listens on loopback only.
  network_policy = {
    apiVersion = "networking.k8s.io/v1", kind = "NetworkPolicy", metadata = local.about
    spec = {
      podSelector = { matchLabels = local.selector }, policyTypes = ["Ingress"]
      ingress     = [{ ports = [for p in local.ports : { port = p.port, protocol = p.protocol }] }]
    }
  }

  # Member lists matter only to a process that is starting, so growing a quorum restarts no pod.
  config = yamldecode(var.config)
  seeds  = var.role == "control" ? ["peers"] : ["etcd", "initial-cluster"]
  config_hash = sha256(jsonencode([
    { for key, value in local.config : key => value if !contains(local.seeds, key) }, try(local.config.etcd[0], "")
  ]))

  container = {
    image           = var.image
    securityContext = { allowPrivilegeEscalation = false, readOnlyRootFilesystem = true, capabilities = { drop = ["ALL"] } }
    volumeMounts = concat([
      { name = "config", mountPath = "/etc/parley" },
      { name = "certs", mountPath = "/etc/parley-certs" },
      { name = "data", mountPath = "/var/lib/parley" },
      { name = "tmp", mountPath = "/tmp" },
    ], var.tls_secret == "" ? [] : [{ name = "public", mountPath = "/etc/parley-public" }], local.secret_mounts)
  }

  # Lets an empty etcd member create a cluster only if there is none, and otherwise join.
  prepare_etcd = merge(local.container, {
    name      = "prepare", image = var.prepare_image
    command   = ["parley", "kubernetes", "prepare-etcd", "--cert-dir", "/etc/parley-certs", "/etc/parley/etcd.yaml", "/tmp/etcd.yaml"]
    resources = { requests = { cpu = "50m", memory = "128Mi" } }
  })

  # An etcd member that was created without the init container keeps the legacy variant, because its
  # Parley image may predate prepare-etcd.
  stateful_sets = { for variant, prepare in { current = var.prepare_image != "", legacy = false } : variant => {
    apiVersion = "apps/v1", kind = "StatefulSet", metadata = local.about
    spec = {
      replicas = 1, serviceName = var.name, selector = { matchLabels = local.selector }
      template = {
        metadata = { labels = local.labels, annotations = { "parley/config" = local.config_hash } }
        spec = {
          terminationGracePeriodSeconds = 90 # drain_max plus a margin
          automountServiceAccountToken  = false
          enableServiceLinks            = false # their variables could collide with PARLEY_*
          securityContext               = { runAsNonRoot = true, runAsUser = 10001, runAsGroup = 10001, fsGroup = 10001, seccompProfile = { type = "RuntimeDefault" } }
          nodeSelector                  = var.zone == null ? null : { "topology.kubernetes.io/zone" = var.zone }
          topologySpreadConstraints = [for key in ["kubernetes.io/hostname", "topology.kubernetes.io/zone"] : {
            maxSkew       = 1, topologyKey = key, whenUnsatisfiable = "ScheduleAnyway"
            labelSelector = { matchLabels = { "parley/group" = var.group } }
          }]
          initContainers = prepare ? [local.prepare_etcd] : []
          containers = [merge(local.container, {
            name           = var.role
            command        = concat(local.command, [prepare ? "/tmp/etcd.yaml" : "/etc/parley/${var.role}.yaml"])
            env            = local.env
            ports          = [for p in local.ports : { name = p.name, containerPort = p.port, protocol = p.protocol }]
            readinessProbe = merge({ periodSeconds = 2, failureThreshold = 3 }, local.probe_delay, { for k, v in local.probe : k => v if v != null })
            resources      = { requests = var.requests }
          })]
          volumes = concat([
            { name = "config", configMap = { name = var.name } },
            { name = "certs", secret = { secretName = "${var.name}-certs", defaultMode = 288 } }, # 0440
            { name = "tmp", emptyDir = {} },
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
  } }

  manifests = { for variant, stateful_set in local.stateful_sets : variant => join("---\n", concat(
    [yamlencode(local.config_map), yamlencode(local.service), yamlencode(local.network_policy), yamlencode(stateful_set)],
    [for o in var.also : yamlencode(merge(o, { metadata = merge(o.metadata, { labels = local.labels }) }))],
  )) }

  member = {
    name      = var.name, host = var.host, issue = var.issue, dir = abspath(var.dir), storage = var.storage
    manifests = local.manifests.current, legacy_manifests = local.manifests.legacy, config = var.config
  }
}

# Remembers the namespace of the process's volume.
resource "terraform_data" "this" {
  input = { NAME = var.name, NAMESPACE = var.namespace, CONTEXT = var.context }

  lifecycle {
    ignore_changes = [input]

    postcondition {
      condition     = self.input.NAMESPACE == var.namespace
      error_message = "The volume of ${var.name} is in namespace ${self.input.NAMESPACE}, so the process would start without its data in ${var.namespace}. Restore the namespace. To start again elsewhere, destroy the module first."
    }
  }
}

module "deployment" {
  source          = "../../group/kubernetes"
  count           = var.standalone ? 1 : 0
  name            = var.name
  role            = var.role
  members         = [local.member]
  ca              = var.ca
  parley          = var.parley
  namespace       = var.namespace
  context         = var.context
  token_file      = var.token_file
  rollout_timeout = var.rollout_timeout
  depends_on      = [terraform_data.this]
}

output "member" {
  description = "Description of the process for the group module."
  value       = local.member
  depends_on  = [terraform_data.this]
}

output "manifests" {
  description = "Kubernetes manifests applied with kubectl, excluding Secrets."
  value       = local.manifests.current
}
