// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/miekg/dns"
	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/metadata"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	enrollSecret = "0d1f6a3e-52b7-4c80-9a41-7e3c5b8d2f01"
	adminSecret  = "0d1f6a3e-52b7-4c80-9a41-7e3c5b8d2f02"
)

const enrollingCluster = `
resource "holdfast_cluster" "this" {
  auto_encrypt = { allow_tls = true }
  settings     = { "acl.enabled" = "true", "acl.default_policy" = "deny" }
  ports        = { dns = 8600 }
  tls          = { ca_rotation = %q }
}
`

const enrollingTokens = `
resource "holdfast_acl_policy" "these" {
  for_each = {
    enroll = "enroll_prefix \"${var.name}-web\" { policy = \"write\" }"
    admin  = "acl = \"write\"\nnode_prefix \"\" { policy = \"read\" }\nservice \"web\" { policy = \"write\" }"
    dns    = "node_prefix \"\" { policy = \"read\" }\nservice \"web\" { policy = \"read\" }"
  }
  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id
  name       = each.key
  rules      = each.value
}

resource "holdfast_acl_token" "these" {
  for_each             = { enroll = "` + enrollSecret + `", admin = "` + adminSecret + `" }
  location             = holdfast_cluster.this.location
  cluster_id           = holdfast_cluster.this.id
  policies             = [holdfast_acl_policy.these[each.key].id]
  secret_id_wo         = each.value
  secret_id_wo_version = 1
}
`

// startupScript is that of the guide, without Secret Manager.
const startupScript = `#!/bin/sh -e
echo ` + enrollSecret + ` | install -o holdfast -m 0600 /dev/stdin /etc/holdfast-client/token
systemctl start holdfast-client
`

// TestAutoscaledClients builds examples/packer with Packer, and starts and deletes machines of that image as an instance group does.
func TestAutoscaledClients(t *testing.T) {
	tier.Need(t, tier.Long)
	if os.Getenv(projectVariable) != "" {
		t.Skip("it needs the emulator's addresses")
	}
	packer, err := exec.LookPath("packer")
	if err != nil {
		t.Skip("it needs Packer: ", err)
	}
	c := newCloud(t, ofContainers)
	c.tf.File(t, "enroll_override.tf", fmt.Sprintf(enrollingCluster, "first"))
	c.tf.File(t, "tokens.tf", enrollingTokens)
	c.tf.Apply(t)
	server := c.admin(t, "a")
	policy, err := server.api.ACLPolicyByName(t.Context(), "dns")
	if err == nil {
		_, err = server.api.UpdateACLToken(t.Context(), api.ACLToken{AccessorID: "00000000-0000-0000-0000-000000000002", Policies: []api.ACLLink{{ID: policy.ID}}})
	}
	if err != nil {
		t.Fatal(err)
	}
	expiring, err := server.api.CreateACLToken(t.Context(), api.ACLToken{Policies: []api.ACLLink{{Name: "enroll"}}, ExpirationTime: new(time.Now().Add(65 * time.Second))})
	if err != nil {
		t.Fatal(err)
	}
	const readCA = "sudo cat /var/lib/holdfast/pki/ca.crt"
	image := c.packImage(t, packer, c.output(t, "a", readCA))

	var web []string
	grow := func(n int) {
		start, first := time.Now(), len(web)
		for range n {
			web = append(web, fmt.Sprint("web", len(web)))
			c.bootMachine(web[len(web)-1], image, startupScript)
		}
		for _, name := range web[first:] {
			client, why := c.admin(t, name), ""
			wait.Within(t, 3*time.Minute, name+" registers a service", func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
				defer cancel()
				out, err := client.shell.Run(ctx, "HOLDFAST_HTTP_TOKEN="+adminSecret+" holdfast services register -name web -port 80 || { sudo journalctl --no-pager -n 20 -u holdfast-client; false; }")
				why = fmt.Sprint(err, out)
				return err == nil
			}, &why)
		}
		c.expectNodes(t, server, web)
		t.Logf("%d machines were in DNS after %v", n, time.Since(start).Round(time.Second))
	}
	grow(10)
	c.tf.RequireEmptyPlan(t)

	t.Run("refused", func(t *testing.T) {
		other, err := pki.NewCA("5f1d3c52-0000-4000-8000-0000000000bb", time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		wait.Within(t, 2*time.Minute, "the token expires", func() bool { return time.Now().After(*expiring.ExpirationTime) })
		ca := c.output(t, "a", readCA)
		for _, tc := range []struct{ ca, token, cause, remedy string }{
			{string(pki.EncodeCerts(other.Cert)), enrollSecret, "not signed by a CA that this node trusts", "Put the CA certificate of the cluster in"},
			{ca, expiring.SecretID, "does not exist or has expired", "Create a token with an enroll_prefix rule"},
			{ca, adminSecret, "lacks permission 'enroll:write'", "Add enroll_prefix"},
		} {
			out := c.output(t, "web0", fmt.Sprintf(`umask 077; cd "$(mktemp -d)"; echo '%s' >ca.crt; echo %s >token
printf 'ca_file = "%%s/ca.crt"\nauto_encrypt { token_file = "%%s/token" }\n' $PWD $PWD >other.hcl
timeout 60 holdfast engine -config-file /etc/holdfast-client/client.json -config-file other.hcl -node %s-web99 -data-dir $PWD 2>&1; echo "exit $?"; find tls -name node.crt`, tc.ca, tc.token, c.name))
			if text := strings.Join(strings.Fields(out), " "); !strings.Contains(text, tc.cause) || !strings.Contains(text, tc.remedy) || !strings.HasSuffix(text, "exit 1") {
				t.Errorf("want %q and %q:\n%s", tc.cause, tc.remedy, out)
			}
		}
	})

	const readPID = "systemctl show --property=MainPID holdfast-client"
	pid := c.output(t, "web0", readPID)
	c.tf.File(t, "enroll_override.tf", fmt.Sprintf(enrollingCluster, "second"))
	c.tf.Apply(t)
	ca, start := c.output(t, "a", readCA), time.Now()
	for _, name := range web {
		wait.Within(t, 3*time.Minute, name+" follows the CA rotation", func() bool {
			return c.output(t, name, "sudo cat /var/lib/holdfast-client/tls/ca.crt") == ca
		})
	}
	t.Logf("all nodes had only the new CA %v after the apply", time.Since(start).Round(time.Second))
	c.expectNodes(t, c.admin(t, "web0"), web)
	if now := c.output(t, "web0", readPID); now != pid {
		t.Errorf("the node restarted: %s, and was %s", now, pid)
	}

	start = time.Now()
	for i, name := range web[5:] {
		if i < 2 { // the emulator deletes a machine without shutting it down
			c.done(c.instances.Stop(t.Context(), &computepb.StopInstanceRequest{Project: c.project, Zone: c.zones[name], Instance: c.name + "-" + name}))
		}
		c.done(c.instances.Delete(t.Context(), &computepb.DeleteInstanceRequest{Project: c.project, Zone: c.zones[name], Instance: c.name + "-" + name}))
	}
	web = web[:5]
	c.expectDNS(t, server, web)
	t.Logf("the deleted machines left DNS after %v", time.Since(start).Round(time.Second))
	c.expectNodes(t, server, web)
	t.Logf("and the catalog after %v", time.Since(start).Round(time.Second))

	grow(1) // with the name of a deleted machine, and the first CA
	c.tf.AwaitEmptyPlan(t)
}

// admin returns a machine whose API client has the token that manages ACLs.
func (c *cloud) admin(t *testing.T, name string) *node {
	t.Helper()
	n := &node{name: name, shell: c.newShell(name)}
	t.Cleanup(n.shell.Drop)
	var err error
	if n.api, err = api.New(api.Config{Addresses: []string{"127.0.0.1:8500"}, DialContext: n.shell.Dial, Header: http.Header{"X-Consul-Token": {adminSecret}}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.api.Close)
	return n
}

// bootMachine creates a machine with a service account, outside of Terraform.
func (c *cloud) bootMachine(node, image, script string) {
	c.t.Helper()
	zone := c.zones["a"]
	c.zones[node] = zone
	c.done(c.instances.Insert(c.t.Context(), &computepb.InsertInstanceRequest{Project: c.project, Zone: zone, InstanceResource: &computepb.Instance{
		Name: new(c.name + "-" + node), MachineType: new("zones/" + zone + "/machineTypes/n2-standard-4"),
		Disks:             []*computepb.AttachedDisk{{Boot: new(true), AutoDelete: new(true), InitializeParams: &computepb.AttachedDiskInitializeParams{SourceImage: &image}}},
		NetworkInterfaces: []*computepb.NetworkInterface{{Network: new("global/networks/default")}},
		ServiceAccounts:   []*computepb.ServiceAccount{{Email: new(account), Scopes: []string{"https://www.googleapis.com/auth/compute.readonly"}}},
		Tags:              &computepb.Tags{Items: []string{"holdfast-" + c.name}},
		Metadata: &computepb.Metadata{Items: []*computepb.Items{
			{Key: new("startup-script"), Value: &script},
			{Key: new("ssh-keys"), Value: new("ops:" + strings.TrimSpace(string(ssh.MarshalAuthorizedKey(c.signer.PublicKey()))))},
		}},
	}}))
}

// packImage runs the template with Packer's null builder. It creates the build machine and the image itself, as the
// googlecompute builder would.
func (c *cloud) packImage(t *testing.T, packer, ca string) (image string) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", metadata.Gateway+":0") // where the machines reach the emulator
	if err != nil {
		t.Fatal(err)
	}
	endpoint := httptest.NewUnstartedServer(c.server)
	_ = endpoint.Listener.Close()
	endpoint.Listener = listener
	endpoint.Start()
	t.Cleanup(endpoint.Close)

	c.bootMachine("builder", "projects/debian-cloud/global/images/family/debian-12", "true")
	builder, zone := c.instance("builder"), c.zones["builder"]
	dir := t.TempDir()
	null := fmt.Sprintf("source \"null\" \"host\" {\n  ssh_host = %q\n  ssh_username = \"ops\"\n  ssh_handshake_attempts = 100\n  ssh_private_key_file = %q\n}\n",
		builder.GetNetworkInterfaces()[0].GetNetworkIP(), c.keyFile)
	if err := os.CopyFS(dir, os.DirFS(filepath.Join("..", "..", "examples", "packer"))); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), packer, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CHECKPOINT_DISABLE=1", "PACKER_NO_COLOR=1", "PACKER_CONFIG_DIR="+dir, "PACKER_CACHE_DIR="+dir)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("packer %s: %v\n%s", args[0], err, out)
		}
	}
	run("fmt", "-check", "-diff", ".")
	if err := os.WriteFile(filepath.Join(dir, "gce.pkr.hcl"), []byte(null), 0o600); err != nil {
		t.Fatal(err)
	}
	run("build", "-var", "source=source.null.host", "-var", "binary="+terraform.Built(t), "-var", "ca_file="+c.tf.File(t, "ca.crt", ca), "-var", "remove_after=20s",
		"-var", fmt.Sprintf("retry_join=provider=gce label=holdfast-name:%s endpoint=%s/compute/v1", c.name, endpoint.URL), ".")

	c.done(c.instances.Stop(t.Context(), &computepb.StopInstanceRequest{Project: c.project, Zone: zone, Instance: builder.GetName()}))
	c.done(c.images.Insert(t.Context(), &computepb.InsertImageRequest{Project: c.project, ImageResource: &computepb.Image{Name: new(c.name + "-client"), SourceDisk: builder.GetDisks()[0].Source}}))
	c.done(c.instances.Delete(t.Context(), &computepb.DeleteInstanceRequest{Project: c.project, Zone: zone, Instance: builder.GetName()}))
	delete(c.zones, "builder")
	return "projects/" + c.project + "/global/images/" + c.name + "-client"
}

// expectDNS waits until a node resolves the service web to exactly these machines.
func (c *cloud) expectDNS(t *testing.T, at *node, machines []string) {
	t.Helper()
	var want []string
	for _, name := range machines {
		want = append(want, c.instance(name).GetNetworkInterfaces()[0].GetNetworkIP())
	}
	expectSet(t, "the addresses in DNS", want, func(ctx context.Context) (got []string, err error) {
		conn, err := at.shell.Dial(ctx, "tcp", "127.0.0.1:8600")
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // an SSH channel has no deadlines
		stream := &dns.Conn{Conn: conn}
		if err := stream.WriteMsg(new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA)); err != nil {
			return nil, err
		}
		response, err := stream.ReadMsg()
		if err != nil {
			return nil, err
		}
		for _, record := range response.Answer {
			got = append(got, record.(*dns.A).A.String())
		}
		return got, nil
	})
}

// expectNodes is expectDNS, and also waits until the catalog has only these machines and the servers.
func (c *cloud) expectNodes(t *testing.T, at *node, machines []string) {
	t.Helper()
	c.expectDNS(t, at, machines)
	want := []string{"a", "b", "c"}
	for _, name := range machines {
		want = append(want, c.name+"-"+name)
	}
	expectSet(t, "the nodes in the catalog", want, func(ctx context.Context) (got []string, err error) {
		nodes, _, err := at.api.Nodes(ctx, api.Read{})
		for _, n := range nodes {
			got = append(got, n.Node)
		}
		return got, err
	})
}

func expectSet(t *testing.T, what string, want []string, get func(context.Context) ([]string, error)) {
	t.Helper()
	slices.Sort(want)
	why := ""
	wait.Within(t, 3*time.Minute, fmt.Sprint(what, " are ", want), func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
		defer cancel()
		got, err := get(ctx)
		slices.Sort(got)
		why = fmt.Sprint(got, err)
		return slices.Equal(got, want)
	}, &why)
}
