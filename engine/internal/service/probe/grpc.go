// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package probe

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// A gRPC check is one unary call, which net/http can make: the gRPC library would add megabytes to the binary.
//
//	message   1 compressed │ 4 length, big-endian │ protobuf
//	request   field 1, string: the service
//	response  field 1, enum: its status
const (
	grpcMethod = "/grpc.health.v1.Health/Check"
	grpcPrefix = 5
	grpcField  = 1

	grpcServing = 1

	// grpcAgent is the User-Agent of Consul 1.21's gRPC checks.
	grpcAgent = "grpc-go/1.65.0"
	// maxGRPCTimeout is the largest number in the header Grpc-Timeout.
	maxGRPCTimeout = 99999999
)

var grpcStatuses = map[uint64]string{0: "UNKNOWN", 2: "NOT_SERVING", 3: "SERVICE_UNKNOWN"}

func (p Prober) grpcHealth(ctx context.Context, c *servicedef.Check) error {
	address, service, _ := strings.Cut(c.GRPC, "/")
	message := protowire.AppendString(protowire.AppendTag(nil, grpcField, protowire.BytesType), service)
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	target := url.URL{Scheme: "http", Host: address, Path: grpcMethod}
	transport := p.transport(nil)
	transport.Protocols = new(http.Protocols)
	transport.DisableCompression = true // gRPC has no Accept-Encoding
	defer transport.CloseIdleConnections()
	if c.GRPCUseTLS {
		target.Scheme, transport.TLSClientConfig = "https", p.tlsConfig(c)
	}
	transport.Protocols.SetHTTP2(c.GRPCUseTLS)
	transport.Protocols.SetUnencryptedHTTP2(!c.GRPCUseTLS)
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, "User-Agent": {grpcAgent}}
	if deadline, ok := ctx.Deadline(); ok {
		left := min(max(time.Until(deadline).Milliseconds(), 1), maxGRPCTimeout)
		r.Header.Set("Grpc-Timeout", fmt.Sprint(left, "m"))
	}
	resp, err := transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if body, err = io.ReadAll(io.LimitReader(resp.Body, servicedef.MaxOutput)); err != nil {
		return err
	}
	trailer := func(name string) string { return cmp.Or(resp.Trailer.Get(name), resp.Header.Get(name)) } // an error has only headers
	switch code := trailer("Grpc-Status"); {
	case resp.StatusCode != http.StatusOK || code == "":
		return fmt.Errorf("the response is not gRPC: %s", resp.Status)
	case code != "0":
		return fmt.Errorf("error code %s: %s", code, trailer("Grpc-Message"))
	}
	status, err := grpcStatus(body)
	if err == nil && status != grpcServing {
		err = fmt.Errorf("serving status %s", cmp.Or(grpcStatuses[status], fmt.Sprint(status)))
	}
	return err
}

// grpcStatus parses a response.
func grpcStatus(body []byte) (status uint64, err error) {
	if len(body) < grpcPrefix || body[0] != 0 || int64(binary.BigEndian.Uint32(body[1:])) != int64(len(body)-grpcPrefix) {
		return 0, errors.New("the response is not one uncompressed message")
	}
	for rest := body[grpcPrefix:]; len(rest) > 0; {
		field, kind, size := protowire.ConsumeField(rest)
		if size < 0 {
			return 0, protowire.ParseError(size)
		}
		if field == grpcField && kind == protowire.VarintType {
			_, _, tag := protowire.ConsumeTag(rest)
			status, _ = protowire.ConsumeVarint(rest[tag:])
		}
		rest = rest[size:]
	}
	return status, nil
}
