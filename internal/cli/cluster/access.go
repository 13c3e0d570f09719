package cluster

import (
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/local"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/reach"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

// opener returns a function that opens the platform of a location. It caches one platform per location, so that
// connections are reused.
func opener(a *command.MachineAccess) func(spec.Location) (platform.Platform, error) {
	opened := map[string]platform.Platform{}
	return func(l spec.Location) (platform.Platform, error) {
		if p, ok := opened[l.String()]; ok {
			return p, nil
		}
		p, err := open(l, a)
		if err == nil {
			opened[l.String()] = p
		}
		return p, err
	}
}

func open(l spec.Location, a *command.MachineAccess) (platform.Platform, error) {
	if !l.Remote() {
		return local.New(local.Config{Directory: l.Directory})
	}
	access, err := a.Access()
	if err != nil {
		return nil, err
	}
	return ssh.New(ssh.Config{Nodes: reach.Logins(l.Machines), Access: access})
}
