# Identical replicas, without stable names or disks. The image runs ../docker/service.mjs.
apiVersion: v1
kind: Service
metadata:
  name: shop-members
spec:
  # A headless service: its name resolves to the address of every pod.
  clusterIP: None
  # Automatic voters need the name to resolve to every running pod, ready or not.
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
kind: Deployment
metadata:
  name: shop
spec:
  # Three replicas keep their leader and locks when one crashes. Two do not.
  replicas: 3
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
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
            # The first start waits for this many replicas. It must not exceed the smallest number that you deploy.
            - name: ISOGOSSIP_REPLICAS
              value: "3"
            # The example's service passes this as the option autoRecover; isogossip itself does not read it.
            # Safe, because the Service above lists a pod for as long as it runs.
            - name: AUTO_RECOVER
              value: "true"
            - name: ISOGOSSIP_BIND
              value: ":7946"
            - name: ISOGOSSIP_ADVERTISE
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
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
# Draining nodes evicts only one replica at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: shop
