# kubectl apply -k packaging/kubernetes, after creating the Secret sluice-cookie: docs/guide/containers.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [services.yaml, cores.yaml, replicants.yaml]
images:
  - {name: sluice, newName: sluice, newTag: latest}  # where you pushed the image, and its tag
configMapGenerator:
  # Its name carries a hash, so a change restarts the pods.
  - name: sluice-config
    files: [sluice.yaml]
  # Its name stays, so a change reaches the running cores.
  - name: sluice-rules
    files: [rules/archive.yaml]
    options: {disableNameSuffixHash: true}
