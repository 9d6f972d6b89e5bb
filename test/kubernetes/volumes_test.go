//go:build e2e

package kubernetes_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

func (p *pod) root(c container) string   { return filepath.Join(p.dir, "root", c.Name) }
func (p *pod) volume(name string) string { return filepath.Join(p.dir, "volumes", name) }

func bind(source, target string) error {
	return errors.Join(os.MkdirAll(source, 0o755), os.MkdirAll(target, 0o755), syscall.Mount(source, target, "", syscall.MS_BIND, ""))
}

// prepareRoot creates a container's root directory, in which only the volumes are writable. An image
// PROGRAM:TAG contains that program, unless the tag is "missing".
func (p *pod) prepareRoot(c container) error {
	program, tag, _ := strings.Cut(c.Image, ":")
	if tag == "missing" {
		return errors.New("image not found")
	}
	root, binary := p.root(c), filepath.Join(imageDir(program), program)
	if tag == "old" {
		binary = cmp.Or(os.Getenv(oldImageVariable), binary)
	}
	resolver := fmt.Sprintf("nameserver %s\nsearch %s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n", hostIP, p.Metadata.Namespace)
	target := filepath.Join(root, "usr/bin", program)
	errs := []error{
		os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target, nil, 0o755), syscall.Mount(binary, target, "", syscall.MS_BIND, ""),
		os.MkdirAll(filepath.Join(root, "etc"), 0o755), os.WriteFile(filepath.Join(root, "etc/resolv.conf"), []byte(resolver), 0o644),
		bind("/proc", filepath.Join(root, "proc")),
	}
	for _, m := range c.VolumeMounts {
		errs = append(errs, bind(p.volume(m.Name), filepath.Join(root, m.MountPath)))
	}
	if err := errors.Join(errs...); err != nil {
		panic(err)
	}
	return nil
}

// mountVolumes provisions the pod's writable volumes, and waits for the sources of the others.
func (k *kubelet) mountVolumes(ctx context.Context, p *pod) error {
	for _, v := range p.Spec.Volumes {
		dir := p.volume(v.Name)
		if v.PersistentVolumeClaim != nil {
			if err := k.mountClaim(ctx, metadata{Namespace: p.Metadata.Namespace, Name: v.PersistentVolumeClaim.ClaimName}, dir); err != nil {
				return err
			}
		}
		if v.PersistentVolumeClaim != nil || v.EmptyDir != nil {
			if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, 0, p.Spec.SecurityContext.FSGroup), os.Chmod(dir, 0o775|os.ModeSetgid)); err != nil {
				return err
			}
		}
	}
	for k.updateVolumes(ctx, p) != nil {
		if !sleep(ctx, tick) {
			return ctx.Err()
		}
	}
	return nil
}

// mountClaim binds a claim to a directory of its own, and reports the requested size as its capacity.
func (k *kubelet) mountClaim(ctx context.Context, name metadata, dir string) error {
	var claim struct {
		Metadata metadata
		Spec     struct{ Resources struct{ Requests fields } }
	}
	path := name.path("persistentvolumeclaims")
	if err := k.api.call(ctx, http.MethodGet, path, nil, &claim); err != nil {
		return err
	}
	status := fields{"phase": "Bound", "capacity": claim.Spec.Resources.Requests}
	return errors.Join(k.api.call(ctx, http.MethodPatch, path+"/status", fields{"status": status}, nil), bind(filepath.Join(k.dir, "claims", claim.Metadata.UID), dir))
}

// updateVolumes writes the current contents of Secrets and ConfigMaps into the pod's volumes.
func (k *kubelet) updateVolumes(ctx context.Context, p *pod) error {
	for _, v := range p.Spec.Volumes {
		sources := []volumeSource{v.volumeSource}
		if v.Projected != nil {
			sources = v.Projected.Sources
		}
		for _, s := range sources {
			files, err := k.filesOf(ctx, p, s)
			if err != nil {
				return err
			}
			for name, data := range files {
				if err := replaceFile(filepath.Join(p.volume(v.Name), name), data, p.Spec.SecurityContext.FSGroup); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func replaceFile(path string, data []byte, group int) error {
	if was, err := os.ReadFile(path); err == nil && bytes.Equal(was, data) {
		return nil
	}
	next := path + ".next"
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(next, data, 0o440), os.Chown(next, 0, group), os.Rename(next, path))
}

func (k *kubelet) filesOf(ctx context.Context, p *pod, s volumeSource) (map[string][]byte, error) {
	ref, resource := s.Secret, "secrets"
	switch {
	case s.DownwardAPI != nil: // only in the service account's volume
		return map[string][]byte{"namespace": []byte(p.Metadata.Namespace)}, nil
	case s.ServiceAccountToken != nil:
		var response struct{ Status struct{ Token string } }
		account := metadata{Namespace: p.Metadata.Namespace, Name: p.Spec.ServiceAccountName}
		err := k.api.call(ctx, http.MethodPost, account.path("serviceaccounts")+"/token", fields{}, &response)
		return map[string][]byte{"token": []byte(response.Status.Token)}, err
	case s.ConfigMap != nil:
		ref, resource = s.ConfigMap, "configmaps"
	case s.Secret == nil:
		return map[string][]byte{}, nil
	}
	o, ok := k.object(p.Metadata.Namespace, resource, cmp.Or(ref.SecretName, ref.Name))
	if !ok && !ref.Optional {
		return nil, errors.New("volume source not found")
	}
	files := map[string][]byte{}
	for key, text := range o.Data {
		data := []byte(text)
		if resource == "secrets" {
			data, _ = base64.StdEncoding.DecodeString(text)
		}
		if len(ref.Items) == 0 {
			files[key] = data
		}
		for _, item := range ref.Items {
			if item.Key == key {
				files[item.Path] = data
			}
		}
	}
	return files, nil
}
