// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package compute makes the calls to Google's APIs for package gce. Client.Observe reads a cluster's resources into the
// types of package model, and Client.Act executes one action of a plan.
//
// Calls are retried after temporary errors. A mutation keeps its request ID, so a lost response creates no duplicate, and
// returns when its operation has finished. A failure is an *Error with one of the classes of package model.
//
// The package does not decide what to change. It deletes an instance or a disk only with a model.Grant (deletion.go).
package compute

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/googleapis/gax-go/v2"
	"google.golang.org/api/cloudresourcemanager/v1"
	tags "google.golang.org/api/cloudresourcemanager/v3"
	accounts "google.golang.org/api/iam/v1"
	"google.golang.org/api/option"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/credentials"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// Client wraps Google's API clients. It adds request IDs and retries, waits for operations, and classifies errors. It
// is safe for concurrent use.
type Client struct {
	project        string
	api            model.API
	InitialBackoff time.Duration // initial retry backoff
	inFlight       chan struct{} // semaphore for calls in flight, except those that wait for an operation

	// unreserved is set once the credentials or the quota turn out not to allow address reservations.
	unreserved atomic.Bool

	once   sync.Once
	failed error // result of open
	http   *http.Client
	login  *credentials.Login
	outage outage
	apis
}

// apis are Google's clients.
type apis struct {
	instances    *computeapi.InstancesClient
	disks        *computeapi.DisksClient
	firewalls    *computeapi.FirewallsClient
	groups       *computeapi.InstanceGroupsClient
	zones        *computeapi.ZonesClient
	regions      *computeapi.RegionsClient
	networks     *computeapi.NetworksClient
	subnetworks  *computeapi.SubnetworksClient
	images       *computeapi.ImagesClient
	machineTypes *computeapi.MachineTypesClient
	diskTypes    *computeapi.DiskTypesClient
	addresses    *computeapi.AddressesClient
	zoneOps      *computeapi.ZoneOperationsClient
	regionOps    *computeapi.RegionOperationsClient
	globalOps    *computeapi.GlobalOperationsClient
	projects     *computeapi.ProjectsClient
	routers      *computeapi.RoutersClient
	manager      *cloudresourcemanager.Service
	tags         *tags.Service
	accounts     *accounts.Service

	instanceTemplates *computeapi.InstanceTemplatesClient
}

const (
	maxInFlight = 24
	// callTimeout limits one attempt of a call. waitTimeout limits one attempt to wait for an operation, to which the
	// API responds within two minutes.
	callTimeout = time.Minute
	waitTimeout = 150 * time.Second
)

// New returns a client for the project of c. It connects on first use.
func New(c model.Config) *Client {
	return &Client{project: c.Project, api: c.API, InitialBackoff: 500 * time.Millisecond, inFlight: make(chan struct{}, maxInFlight)}
}

// In returns a client for another project, with the same credentials. The caller closes it.
func (c *Client) In(project string) *Client {
	other := New(model.Config{Place: model.Place{Project: project, API: c.api}})
	other.InitialBackoff = c.InitialBackoff
	return other
}

// open creates Google's clients on first use.
func (c *Client) open(ctx context.Context) error {
	c.once.Do(func() {
		ctx = context.WithoutCancel(ctx) // the clients outlive the call
		// Share one HTTP client. Otherwise each API client would load credentials and connect separately.
		var err error
		if c.login, err = credentials.Open(ctx, c.api, c.project); err != nil {
			c.failed = err
			return
		}
		c.http = &http.Client{Transport: eachPath{memberListBody{c.login}}}
		options := []option.ClientOption{option.WithHTTPClient(c.http)}
		if c.api.Endpoint != "" {
			options = append(options, option.WithEndpoint(c.api.Endpoint))
		}
		c.failed = errors.Join(
			opened(ctx, &c.instances, computeapi.NewInstancesRESTClient, options), opened(ctx, &c.disks, computeapi.NewDisksRESTClient, options),
			opened(ctx, &c.firewalls, computeapi.NewFirewallsRESTClient, options), opened(ctx, &c.zones, computeapi.NewZonesRESTClient, options),
			opened(ctx, &c.regions, computeapi.NewRegionsRESTClient, options), opened(ctx, &c.networks, computeapi.NewNetworksRESTClient, options),
			opened(ctx, &c.subnetworks, computeapi.NewSubnetworksRESTClient, options), opened(ctx, &c.images, computeapi.NewImagesRESTClient, options),
			opened(ctx, &c.machineTypes, computeapi.NewMachineTypesRESTClient, options), opened(ctx, &c.diskTypes, computeapi.NewDiskTypesRESTClient, options),
			opened(ctx, &c.zoneOps, computeapi.NewZoneOperationsRESTClient, options), opened(ctx, &c.globalOps, computeapi.NewGlobalOperationsRESTClient, options),
			opened(ctx, &c.projects, computeapi.NewProjectsRESTClient, options), opened(ctx, &c.groups, computeapi.NewInstanceGroupsRESTClient, options),
			opened(ctx, &c.routers, computeapi.NewRoutersRESTClient, options), opened(ctx, &c.tags, tags.NewService, options),
			opened(ctx, &c.manager, cloudresourcemanager.NewService, options), opened(ctx, &c.accounts, accounts.NewService, options),
			opened(ctx, &c.addresses, computeapi.NewAddressesRESTClient, options), opened(ctx, &c.regionOps, computeapi.NewRegionOperationsRESTClient, options),
			opened(ctx, &c.instanceTemplates, computeapi.NewInstanceTemplatesRESTClient, options),
		)
	})
	return c.failed
}

// GcloudEnv is credentials.Login.GcloudEnv for the client's credentials.
func (c *Client) GcloudEnv(ctx context.Context) ([]string, error) {
	if err := c.open(ctx); err != nil {
		return nil, err
	}
	return c.login.GcloudEnv(ctx)
}

// eachPath repeats the query parameter "paths" for each changed field, as the API requires. Google's Go client sends
// the list as a single value.
type eachPath struct{ http.RoundTripper }

func (t eachPath) RoundTrip(r *http.Request) (*http.Response, error) {
	if query := r.URL.Query(); strings.Contains(query.Get("paths"), ",") {
		query["paths"] = strings.Split(query.Get("paths"), ",")
		r = r.Clone(r.Context())
		r.URL.RawQuery = query.Encode()
	}
	return t.RoundTripper.RoundTrip(r)
}

// CloseIdleConnections is called by http.Client.CloseIdleConnections.
func (t eachPath) CloseIdleConnections() {
	if c, ok := t.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}

// Close closes idle connections.
func (c *Client) Close() {
	c.once.Do(func() { c.failed = &credentials.Error{Err: ErrClosed} })
	if c.http != nil {
		c.http.CloseIdleConnections()
	}
}

// opened creates one API client and stores it in into.
func opened[C any](ctx context.Context, into *C, open func(context.Context, ...option.ClientOption) (C, error), options []option.ClientOption) (err error) {
	*into, err = open(ctx, options...)
	return err
}

// noRetry disables the retries of Google's client, because this package retries calls itself.
var noRetry = gax.WithRetry(func() gax.Retryer { return nil })

// do makes one call and retries it after temporary errors. name identifies the resource in errors.
func (c *Client) do(ctx context.Context, call, name string, f func(context.Context) error) error {
	return c.repeat(ctx, call, name, callTimeout, func(ctx context.Context) error {
		select {
		case c.inFlight <- struct{}{}:
			defer func() { <-c.inFlight }()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		return f(ctx)
	})
}

func (c *Client) repeat(ctx context.Context, call, name string, each time.Duration, f func(context.Context) error) error {
	if err := c.open(ctx); err != nil {
		return classify(call, name, err)
	}
	began := time.Now()
	give := c.outage.deadline(began, c.api.RetryFor)
	for pause := c.InitialBackoff; ; pause = min(pause*2, 30*time.Second) {
		if each < waitTimeout { // a call that hangs must not overrun the retry period
			each = min(each, max(time.Until(give), probeTimeout))
		}
		attempt, cancel := context.WithTimeout(ctx, each)
		err := f(attempt)
		cancel()
		err = classify(call, name, err)
		switch now := time.Now(); {
		case ctx.Err() != nil:
			return err
		case !errors.Is(err, model.ErrTemporary):
			c.outage.responded(now)
			return err
		case now.Add(pause).After(give):
			c.outage.exhausted(began, now, c.api.RetryFor)
			return err
		}
		// Add jitter, so that calls that failed together are not retried together.
		wait := pause/2 + rand.N(pause/2+1)
		if err := gax.Sleep(ctx, wait); err != nil {
			return err
		}
	}
}

// operate starts an operation and waits for it to finish. All attempts use the same request ID, so a retry after a lost
// response does not start a second operation.
func (c *Client) operate(ctx context.Context, call, name string, begin func(ctx context.Context, id *string) (*computeapi.Operation, error)) error {
	id := uuid.NewV4().String()
	var op *computepb.Operation
	err := c.do(ctx, call, name, func(ctx context.Context) error {
		begun, err := begin(ctx, &id)
		if err == nil {
			op = begun.Proto()
		}
		return err
	})
	if err != nil {
		return err
	}
	for op.GetStatus() != computepb.Operation_DONE {
		err := c.repeat(ctx, call+" (waiting)", name, waitTimeout, func(ctx context.Context) error {
			var next *computepb.Operation
			var err error
			switch {
			case op.Zone != nil:
				next, err = c.zoneOps.Wait(ctx, &computepb.WaitZoneOperationRequest{Project: c.project, Zone: model.LastSegment(op.GetZone()), Operation: op.GetName()}, noRetry)
			case op.Region != nil:
				next, err = c.regionOps.Wait(ctx, &computepb.WaitRegionOperationRequest{Project: c.project, Region: model.LastSegment(op.GetRegion()), Operation: op.GetName()}, noRetry)
			default:
				project := cmp.Or(model.ProjectOf(op.GetSelfLink()), c.project) // a firewall rule may be in a host project
				next, err = c.globalOps.Wait(ctx, &computepb.WaitGlobalOperationRequest{Project: project, Operation: op.GetName()}, noRetry)
			}
			if err == nil {
				op = next
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return failed(call, name, op)
}

// ErrClosed is returned after Close.
var ErrClosed = errors.New("the platform is closed")

// probeTimeout is the minimum timeout of an attempt. During an outage, it is the total time that a call gets.
const probeTimeout = 5 * time.Second

// outage records that the API has failed for a whole retry period. A plan consists of several calls in sequence, and
// only the first should wait that long. The zero value is ready, and safe for concurrent use.
type outage struct {
	mu struct {
		sync.Mutex
		responded time.Time // the last response that was not a temporary failure
		until     time.Time // calls are not retried before this
	}
}

// deadline returns when a call that starts now stops retrying.
func (o *outage) deadline(now time.Time, retryFor time.Duration) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now.Before(o.mu.until) {
		return now
	}
	return now.Add(retryFor)
}

// responded ends an outage.
func (o *outage) responded(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.responded, o.mu.until = now, time.Time{}
}

// exhausted records that a call has used up its retry period. That starts an outage, unless another call got a response
// meanwhile.
func (o *outage) exhausted(began, now time.Time, retryFor time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.responded.Before(began) {
		o.mu.until = now.Add(retryFor)
	}
}
