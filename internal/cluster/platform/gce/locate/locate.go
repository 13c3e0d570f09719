// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package locate finds the machines of a cluster on Compute Engine for the command line, which does not link Google's API clients.
// It makes one list call, and reads only what a login needs. Package model decides which machines belong to the cluster and
// how to log in to them, as it does for the provider.
package locate

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/credentials"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Machine is the instance of a node.
type Machine struct {
	Client bool
	Login  ssh.Node
	// Err is why no login is possible, or nil.
	Err error
}

// Machines returns the machines of a cluster by node. The result is empty if it has none.
func Machines(ctx context.Context, at model.Place) (map[string]Machine, error) {
	login, err := credentials.Open(ctx, at.API, at.Project)
	if err != nil {
		return nil, explain(at, err)
	}
	instances, err := list(ctx, login, at)
	if err != nil {
		return nil, explain(at, err)
	}
	cfg := model.Config{Place: at}
	have := model.Observed{}.Identify(cfg, instances, nil)
	id, err := model.ClusterID(at.Cluster, have)
	if err != nil {
		return nil, err
	}
	tunnels := sshhost.NewTunnels(model.MaxTunnels)
	all := map[string]Machine{}
	for _, i := range have.Of(id).Instances {
		m := Machine{Client: i.Client(), Login: cfg.SSHNode(i, login.GcloudEnv, tunnels)}
		m.Login.HostKeys = i.PinnedKeys()
		switch {
		case i.Status != "RUNNING":
			m.Err = &problem.Cause{What: "machine " + i.Name + " is not running", Why: "its status is " + i.Status, Next: "Apply the cluster, which starts it."}
		case len(m.Login.HostKeys) == 0:
			m.Err = &problem.Cause{What: "machine " + i.Name + " cannot be authenticated", Why: "its host keys are not pinned", Next: "Apply the cluster, which pins them."}
		}
		all[i.Node()] = m
	}
	return all, nil
}

func explain(at model.Place, err error) error {
	e := &problem.Cause{What: "the instances of project " + at.Project + " cannot be listed", Err: err, Next: "Try again."}
	_, refused := errors.AsType[*credentials.Error](err)
	status, responded := errors.AsType[*credentials.StatusError](err)
	switch {
	case refused, responded && status.Status == http.StatusUnauthorized:
		e.Next = "Run `gcloud auth application-default login`, or set the variables that give Terraform its credentials."
	case !temporary(err):
		e.Next = "Check the project in the location, and that the credentials have the permission compute.instances.list there."
	}
	return e
}

func temporary(err error) bool {
	if _, refused := errors.AsType[*credentials.Error](err); refused {
		return false
	}
	status, responded := errors.AsType[*credentials.StatusError](err)
	return !responded || credentials.Temporary(status.Status)
}

// A person waits for the list, so a page is retried only briefly.
const (
	attempts    = 3
	pause       = 500 * time.Millisecond
	callTimeout = 20 * time.Second
)

// list returns the instances that have one of the cluster's names, whether or not they still have its labels.
func list(ctx context.Context, login *credentials.Login, at model.Place) (all []model.Instance, err error) {
	client := &http.Client{Transport: login, Timeout: callTimeout}
	defer client.CloseIdleConnections()
	query := url.Values{"filter": {model.NameFilter(at.Cluster)}}
	for {
		address := login.URL("compute", fmt.Sprintf("/compute/v1/projects/%s/aggregated/instances?%s", url.PathEscape(at.Project), query.Encode()))
		var page struct {
			Items         map[string]struct{ Instances []instance }
			NextPageToken string
		}
		for attempt := 1; ; attempt++ {
			if err = credentials.Call(ctx, client, address, nil, &page); err == nil {
				break
			}
			if attempt == attempts || !temporary(err) || !retry.Sleep(ctx, pause) {
				return nil, err
			}
		}
		for _, zone := range page.Items {
			for _, i := range zone.Instances {
				all = append(all, i.model())
			}
		}
		if page.NextPageToken == "" {
			return all, nil
		}
		query.Set("pageToken", page.NextPageToken)
	}
}

// instance has the fields of the API's resource that determine its owner and its login.
type instance struct {
	ID                              uint64 `json:"id,string"`
	Name, Zone, Status, Description string
	Labels                          map[string]string
	Metadata                        struct{ Items []struct{ Key, Value string } }
	NetworkInterfaces               []struct {
		NetworkIP     string
		AccessConfigs []struct{ NatIP string }
	}
}

func (i instance) model() model.Instance {
	out := model.Instance{ID: i.ID, Name: i.Name, Zone: model.LastSegment(i.Zone), Status: i.Status, Labels: i.Labels, Origin: model.OriginOf(i.Description)}
	items := map[string]string{}
	for _, item := range i.Metadata.Items {
		items[item.Key] = item.Value
	}
	out.Metadata, out.OtherMetadata = model.SplitMetadata(items)
	if len(i.NetworkInterfaces) > 0 {
		out.Address = i.NetworkInterfaces[0].NetworkIP
		for _, access := range i.NetworkInterfaces[0].AccessConfigs {
			out.Public, out.External = true, access.NatIP
		}
	}
	return out
}
