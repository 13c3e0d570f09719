// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package layout

import (
	"cmp"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// Shared describes a store whose failover directory is on the store's own device, so that a stall would affect both.
type Shared struct{ Store, Side, Device string }

func (s Shared) String() string {
	return fmt.Sprintf("the store %s and its failover directory %s are both on device %s: a stall would affect both", s.Store, s.Side, s.Device)
}

// SharedDevices lists the stores of a spec that share a device with their failover directory. device returns the name
// and number of the device that holds a path. Paths with an empty (unknown) number are not reported.
func SharedDevices(spec *agentapi.Spec, device func(path string) (name, number string)) []Shared {
	var all []Shared
	for i, st := range spec.Stores {
		side := spec.SideOf(i)
		if side == "" {
			continue
		}
		name, number := device(st.Path)
		if _, other := device(side); number != "" && number == other {
			all = append(all, Shared{Store: st.Path, Side: side, Device: cmp.Or(name, number)})
		}
	}
	return all
}
