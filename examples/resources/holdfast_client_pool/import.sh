# The cluster's location, and the name of the pool.
terraform import holdfast_client_pool.web 'gce:acme-prod/orders#web'
# Over SSH, add the machines of the pool to the location.
terraform import holdfast_client_pool.web 'ssh:a=ops@10.0.0.1,web-0=ops@10.0.1.1#web'
