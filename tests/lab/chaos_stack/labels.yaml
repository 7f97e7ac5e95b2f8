# Protection for a cluster that starts on a release without `kith protect`.
x-protected: &protected
  io.kith.volume-copies: "2"
  io.kith.failover: ${FAILOVER}

services:
  proxy: {deploy: {labels: {io.kith.floating-ip: "${ADDRESS}"}}}
  app: {deploy: {labels: {<<: *protected, io.kith.volume-binds: /uploads}}}
  db: {deploy: {labels: *protected}}
  notes: {deploy: {labels: *protected}}
