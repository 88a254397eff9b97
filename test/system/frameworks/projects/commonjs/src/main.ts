/** Starts the application of the NestJS guide, whose files the test saves beside this one. */
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Cluster } from 'isogossip';
import { CacheService } from './cache.service';
import { ClusterModule } from './cluster.module';

@Module({ imports: [ClusterModule], providers: [CacheService] })
class AppModule {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(AppModule, { logger: false });
  await app.get(CacheService).invalidate('price');
  const cluster = app.get(Cluster);
  console.log(cluster.status);
  await app.close();
  console.log(cluster.status);
}

void main();
