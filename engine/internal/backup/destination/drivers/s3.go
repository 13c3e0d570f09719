// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drivers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

const (
	defaultRegion = "us-east-1"
	// An upload buffers concurrentParts parts of partSize bytes in memory. S3 allows 10,000 parts per object.
	partSize        = 8 << 20
	concurrentParts = 2
)

// s3Bucket is a destination.Store in Amazon S3 or a compatible server, where an object becomes visible only when it is complete.
type s3Bucket struct {
	bucket, prefix string
	client         *s3.Client
	uploads        *transfermanager.Client
}

func openS3(ctx context.Context, d options.Destination, credentialsFile string) (destination.Store, error) {
	var load []func(*config.LoadOptions) error
	if credentialsFile != "" {
		own, err := config.LoadSharedConfigProfile(ctx, "default", func(o *config.LoadSharedConfigOptions) {
			o.CredentialsFiles, o.ConfigFiles = []string{credentialsFile}, []string{}
		})
		if err == nil && !own.Credentials.HasKeys() {
			err = errors.New("its default profile has no aws_access_key_id and aws_secret_access_key")
		}
		if err != nil {
			return nil, fmt.Errorf("the credentials in %s cannot be used: %w", credentialsFile, err)
		}
		load = append(load, config.WithCredentialsProvider(credentials.StaticCredentialsProvider{Value: own.Credentials}))
	}
	cfg, err := config.LoadDefaultConfig(ctx, load...)
	if err != nil {
		return nil, err
	}
	asking, cancel := context.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	if _, err := cfg.Credentials.Retrieve(asking); err != nil { // cfg caches the result
		if _, ok := errors.AsType[*processcreds.ProviderError](err); ok { // it quotes the output of the process
			err = errors.New("credential_process failed, or its output is invalid")
		}
		return nil, errNoCredentials(options.S3, err)
	}
	return newS3(cfg, d), nil
}

// s3Retryables adds the statuses that the SDK does not retry by default, such as the 429 of other servers.
var s3Retryables = append(retry.IsErrorRetryables{retry.NoRetryCanceledError{}, retry.IsErrorRetryableFunc(func(err error) aws.Ternary {
	if e, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && transientStatus(e.HTTPStatusCode()) {
		return aws.TrueTernary
	}
	return aws.UnknownTernary
})}, retry.DefaultRetryables...)

// addContentMD5 makes the server verify uploads. A bucket with Object Lock refuses uploads without a checksum.
func addContentMD5(stack *middleware.Stack) error {
	if id := stack.ID(); id != "PutObject" && id != "UploadPart" {
		return nil
	}
	return smithyhttp.AddContentChecksumMiddleware(stack)
}

func newS3(cfg aws.Config, d options.Destination) *s3Bucket {
	s := &s3Bucket{bucket: d.Bucket, prefix: d.Path}
	s.client = s3.NewFromConfig(cfg, func(o *s3.Options) {
		o.Region = cmp.Or(d.Region, cfg.Region, defaultRegion)
		o.Retryer = retry.NewStandard(func(r *retry.StandardOptions) { r.MaxAttempts, r.Retryables = attempts, s3Retryables })
		if d.Endpoint != "" {
			o.BaseEndpoint, o.UsePathStyle = &d.Endpoint, !d.VirtualHosted
			// Not all compatible servers support Amazon's newer checksums.
			o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
			o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		}
		if o.RequestChecksumCalculation == aws.RequestChecksumCalculationWhenRequired {
			o.APIOptions = append(o.APIOptions, addContentMD5)
		}
	})
	s.uploads = transfermanager.New(s.client, func(o *transfermanager.Options) {
		o.PartSizeBytes, o.MultipartUploadThreshold, o.Concurrency = partSize, partSize, concurrentParts
		o.FailTimeout = cleanupTimeout // for removing the parts of an interrupted upload
		o.RequestChecksumCalculation = s.client.Options().RequestChecksumCalculation
	})
	return s
}

// List implements destination.Store.
func (s *s3Bucket) List(ctx context.Context) (files []destination.File, _ error) {
	pages := s3.NewListObjectsV2Paginator(s.client, &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: &s.prefix, Delimiter: aws.String("/")})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, s.convertError(err)
		}
		for _, o := range page.Contents {
			files = append(files, destination.File{Name: strings.TrimPrefix(aws.ToString(o.Key), s.prefix), Size: aws.ToInt64(o.Size)})
		}
	}
	return files, nil
}

// Write implements destination.Store.
func (s *s3Bucket) Write(ctx context.Context, name string, fill func(io.Writer) error, check func(io.Reader) error) error {
	return writeObject(ctx, s, name, fill, check, func(ctx context.Context, body io.Reader) error {
		_, err := s.uploads.UploadObject(ctx, &transfermanager.UploadObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name), Body: body})
		return s.convertError(err)
	})
}

// Read implements destination.Store.
func (s *s3Bucket) Read(ctx context.Context, name string, take func(io.Reader) error) error {
	return readObject(ctx, func(offset int64) (io.ReadCloser, error) {
		in := &s3.GetObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name)}
		if offset > 0 {
			in.Range = aws.String(fmt.Sprintf("bytes=%d-", offset))
		}
		o, err := s.client.GetObject(ctx, in)
		if err != nil {
			if s3Retryables.IsErrorRetryable(err).Bool() {
				return nil, transientError{s.convertError(err)}
			}
			return nil, s.convertError(err)
		}
		if offset > 0 && o.ContentRange == nil {
			return nil, errors.Join(errNoRange, o.Body.Close())
		}
		return o.Body, nil
	}, take)
}

// Remove implements destination.Store.
func (s *s3Bucket) Remove(ctx context.Context, name string) error {
	_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name)})
	return s.convertError(err)
}

// Close implements destination.Store. Idle connections time out automatically.
func (s *s3Bucket) Close() error { return nil }

// convertError reduces an API error to the server's code and message, without the request details that the SDK prepends.
func (s *s3Bucket) convertError(err error) error {
	answer, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		return err
	}
	told := fmt.Errorf("the bucket %s returned %s: %s", s.bucket, answer.ErrorCode(), answer.ErrorMessage())
	switch answer.ErrorCode() {
	case "NoSuchKey":
		return fmt.Errorf("%w: %w", fs.ErrNotExist, told)
	case "SecondLevelDomainForbidden", "PathStyleDomainForbidden": // Alibaba OSS and Tencent COS
		return fmt.Errorf("%w (add path_style=false to the destination)", told)
	}
	return told
}
