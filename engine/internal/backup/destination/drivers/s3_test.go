// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drivers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// It fails if an endpoint forces the path style.
func TestBucketInHostName(t *testing.T) {
	service := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "backups.example.com" || r.URL.Path != "/" {
			http.Error(w, "<Error><Code>SecondLevelDomainForbidden</Code></Error>", http.StatusForbidden)
			return
		}
		_, _ = io.WriteString(w, "<ListBucketResult><Contents><Key>orders/a.snap</Key><Size>9</Size></Contents></ListBucketResult>")
	}))
	defer service.Close()
	trusted := x509.NewCertPool()
	trusted.AddCert(service.Certificate()) // it is valid for example.com and its subdomains
	client := &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: trusted},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, service.Listener.Addr().String())
		},
	}}
	defer client.CloseIdleConnections()
	open := func(parameters string) *s3Bucket {
		d, refused := options.ParseDestination("s3://backups/orders?endpoint=https://example.com" + parameters)
		if refused != nil {
			t.Fatal(refused)
		}
		return newS3(aws.Config{HTTPClient: client, Credentials: aws.AnonymousCredentials{}}, d)
	}
	if _, err := open("").List(t.Context()); err == nil || !strings.Contains(err.Error(), "path_style=false") {
		t.Errorf("the path style: got %v, want the remedy", err)
	}
	if files, err := open("&path_style=false").List(t.Context()); err != nil || len(files) != 1 || files[0].Name != "a.snap" {
		t.Errorf("the bucket in the host name: got %v, %v", files, err)
	}
}
