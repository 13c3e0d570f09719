# The cluster's location or endpoints, and the prefix.
terraform import holdfast_kv_prefix.config 'local:/srv/holdfast#app/config/'
# That reads all values into the state. If a key may hold a secret, import only the names.
terraform import holdfast_kv_prefix.config 'write-only:local:/srv/holdfast#app/config/'
# In another partition than the default one.
terraform import holdfast_kv_prefix.config 'partition=p2:local:/srv/holdfast#app/config/'
