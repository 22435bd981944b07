kafka:
  external: { bootstrapServers: "stores:9092", existingSecret: kafka }
postgresql:
  external: { existingSecret: databases }
valkey:
  external: { existingSecret: valkey }
uploads:
  s3: { url: "s3://uploads/board", endpoint: "http://stores:9000", region: us-east-1, existingSecret: s3 }
env: { AWS_EC2_METADATA_DISABLED: true }
