package host

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"github.com/shirou/gopsutil/v3/common"
	"github.com/shirou/gopsutil/v3/cpu"
	"github.com/shirou/gopsutil/v3/host"
)

// Inventory describes the machine and its operating system.
type Inventory struct {
	Host           string    `json:"host"`
	OS             string    `json:"os"`             // "debian 12.5"
	Kernel         string    `json:"kernel"`         // "6.1.0-18-amd64"
	Version        string    `json:"-"`              // the kernel's build string
	Arch           string    `json:"arch"`           // "x86_64"
	Virtualization string    `json:"virtualization"` // "kvm guest"; empty on hardware
	CPU            string    `json:"cpu"`            // model name
	Cores          int       `json:"cores"`
	Boot           time.Time `json:"boot"`
}

// Roots holds the paths at which a machine's /proc, /sys and root file system are mounted. Outside
// a container, Root is "/". It is empty in a container that has not mounted the host's root. Spaces
// then goes through the root directory of process 1, which requires root privileges.
type Roots struct{ Proc, Sys, Root string }

// gopsutilContext returns a context that makes gopsutil read from these paths.
func (r Roots) gopsutilContext(ctx context.Context) context.Context {
	root := r.Root
	if root == "" {
		root = filepath.Join(r.Proc, "1", "root") // never this container's own root
	}
	return context.WithValue(ctx, common.EnvKey, common.EnvMap{
		common.HostProcEnvKey: r.Proc, common.HostSysEnvKey: r.Sys,
		common.HostEtcEnvKey:  filepath.Join(root, "/etc"),
		common.HostRootEnvKey: filepath.Join(root, "/"),
	})
}

// Inventory reads the inventory. Fields that cannot be read stay zero.
func (r Roots) Inventory(ctx context.Context) Inventory {
	ctx = r.gopsutilContext(ctx)
	var inv Inventory
	if i, err := host.InfoWithContext(ctx); err == nil {
		inv.Host, inv.Kernel, inv.Arch = i.Hostname, i.KernelVersion, i.KernelArch
		inv.OS = strings.TrimSpace(i.Platform + " " + i.PlatformVersion)
		inv.Boot = time.Unix(int64(i.BootTime), 0).UTC()
		if i.VirtualizationSystem != "" {
			inv.Virtualization = strings.TrimSpace(i.VirtualizationSystem + " " + i.VirtualizationRole)
		}
	}
	inv.Version = readTrimmed(filepath.Join(r.Proc, "sys", "kernel", "version"))
	if c, err := cpu.InfoWithContext(ctx); err == nil && len(c) > 0 {
		inv.CPU = strings.Join(strings.Fields(c[0].ModelName), " ")
	}
	if n, err := cpu.CountsWithContext(ctx, true /* logical */); err == nil {
		inv.Cores = n
	}
	return inv
}
