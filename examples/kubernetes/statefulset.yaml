# Replicas with stable names, so that they can be fixed voters: shop-0, shop-1 and shop-2.
# The image runs ../docker/service.mjs.
apiVersion: v1
kind: Service
metadata:
  name: shop-members
spec:
  # A headless service: its name resolves to the address of every pod.
  clusterIP: None
  # Lets members find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app: shop
  ports:
    - name: members-udp
      protocol: UDP
      port: 7946
    - name: members-tcp
      protocol: TCP
      port: 7946
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  serviceName: shop-members
  replicas: 3
  # Start all pods at once, because one pod alone cannot elect a leader and become ready.
  podManagementPolicy: Parallel
  # A rolling update waits this long after each pod is ready, so that it has rejoined the voters.
  minReadySeconds: 10
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      # Longer than preStop (5 s) and the shutdown:
      # 5 s for the load balancer, 5 s for open requests, and 34 s at most for leave().
      terminationGracePeriodSeconds: 50
      containers:
        - name: shop
          image: registry.example/shop:1
          ports:
            - name: members-udp
              protocol: UDP
              containerPort: 7946
            - name: members-tcp
              protocol: TCP
              containerPort: 7946
            - name: http
              containerPort: 8080
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # The name stays the same when the pod restarts with a new IP address. DNS caches may
            # return the old address for up to 30 s, which delays the new pod's readiness.
            - name: ISOGOSSIP_ADVERTISE
              value: $(POD_NAME).shop-members:7946
            - name: VOTERS
              value: shop-0.shop-members:7946,shop-1.shop-members:7946,shop-2.shop-members:7946
            - name: ISOGOSSIP_REPLICAS
              value: "3"
            # The example's service passes this as the option autoRecover; isogossip itself does not read it.
            # Safe, because the Service above lists a pod for as long as it runs.
            - name: AUTO_RECOVER
              value: "true"
            - name: ISOGOSSIP_BIND
              value: ":7946"
            - name: ISOGOSSIP_JOIN
              value: shop-members:7946
            - name: ISOGOSSIP_CLUSTER_NAME
              value: shop-production
            - name: ISOGOSSIP_KEY_FILE
              value: /run/secrets/shop/cluster-key
          volumeMounts:
            - name: key
              mountPath: /run/secrets/shop
              readOnly: true
          # A server listens once its stores have their data. The other probes begin then.
          startupProbe:
            httpGet:
              path: /gossip/live
              port: http
            periodSeconds: 2
            failureThreshold: 150
          readinessProbe:
            httpGet:
              path: /gossip/ready
              port: http
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /gossip/live
              port: http
          lifecycle:
            preStop:
              # Requests keep arriving briefly after termination starts. SIGTERM follows this pause.
              sleep:
                seconds: 5
      volumes:
        - name: key
          secret:
            secretName: shop-cluster-key
---
# Draining nodes evicts only one voter at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: shop
