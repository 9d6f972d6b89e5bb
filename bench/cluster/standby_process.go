package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"parley/app/devcluster"
	"parley/internal/pki"
	"parley/internal/process"
	"parley/internal/sleep"
	"parley/internal/testcluster"
)

// secondCell is the cell that StartSecondCell adds.
const secondCell = "eu-2"

// StartSecondCell adds a cell in a process of its own to a cluster with one cell. AddStandby then puts
// the standby there. CPU, Alive and Stop cover both processes.
func (c *Cluster) StartSecondCell(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, testcluster.Timeout)
	defer cancel()
	admin, err := testcluster.FreeAddr(ctx)
	if err != nil {
		return err
	}
	file, err := c.writeCellConfig(ctx, admin)
	if err != nil {
		return err
	}
	if err := c.command(ctx, callTimeout, &struct{}{}, "cell", "create", secondCell, "--region", "eu"); err != nil {
		return err
	}
	c.second = process.New(process.Config{
		Name: "cell " + secondCell, Binary: c.cfg.Binary, Args: []string{"cell", "--config", file}, LogFile: c.cfg.Dir + "-" + secondCell + ".log",
		Ready: func(ctx context.Context) error {
			_, err := get(ctx, callTimeout, "http://"+admin+"/readyz")
			return err
		},
	})
	c.info.Admin = append(c.info.Admin, devcluster.AdminInfo{Name: secondCell, URL: "http://" + admin})
	if err := c.second.Start(ctx); err != nil {
		return unavailable(err)
	}
	for { // placement refuses a cell until it has reported its load
		err := c.command(ctx, callTimeout, &struct{}{}, "workspace", "update", c.info.Workspaces[0].Slug, "--standby", secondCell, "--dry-run")
		if err == nil || sleep.For(ctx, statusInterval) != nil {
			return err
		}
	}
}

// writeCellConfig configures the second cell like those of `parley dev`, and returns the file's path.
func (c *Cluster) writeCellConfig(ctx context.Context, admin string) (string, error) {
	files := testcluster.NewWorkdir(c.cfg.Dir)
	certs, err := files.Certs(pki.Identity{Region: "eu", Cell: secondCell, Role: pki.RoleGateway, Name: secondCell})
	if err != nil {
		return "", err
	}
	ports, err := c.dev.Ports()
	if err != nil {
		return "", err
	}
	dev := devcluster.Default()
	var servers []string
	for i := range dev.Servers {
		servers = append(servers, fmt.Sprintf("%s-cs-%d", secondCell, i+1))
	}
	var gateways []testcluster.Settings
	for i := range dev.Gateways {
		link, linkErr := testcluster.FreeAddr(ctx)
		api, apiErr := testcluster.FreeAddr(ctx)
		if err := errors.Join(linkErr, apiErr); err != nil {
			return "", err
		}
		gateways = append(gateways, testcluster.Settings{"id": fmt.Sprintf("%s-gw-%d", secondCell, i+1), "link_addr": link, "api_addr": api})
	}
	return files.Write(secondCell, testcluster.Settings{
		"id": secondCell, "region": "eu", "dir": filepath.Join(c.cfg.Dir, secondCell), "cert_dir": certs, "admin": admin, "drain_max": time.Second,
		"etcd": []string{fmt.Sprintf("127.0.0.1:%d", ports["eu/etcd"])}, "servers": servers, "gateways": gateways,
	})
}

// CPU returns the CPU time that the cluster's processes have used.
func (c *Cluster) CPU() (time.Duration, error) {
	used, err := c.Process.CPU()
	if err != nil || c.second == nil {
		return used, err
	}
	second, err := c.second.CPU()
	return used + second, err
}

// Alive returns an error if one of the cluster's processes has exited.
func (c *Cluster) Alive() error {
	if c.second == nil {
		return c.Process.Alive()
	}
	return errors.Join(c.Process.Alive(), c.second.Alive())
}
